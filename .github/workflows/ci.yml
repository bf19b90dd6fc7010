# Prepares a machine for .ci/run. Check a change of this file with actionlint.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      # Debian 12, whose etcd 3.4 the tests need, with make, git and a C compiler. The script runs as root, and installs further packages.
      image: python:3.15-bookworm
      # The tests create namespaces and mount file systems. They also wait for the end of orphaned processes, which an init must reap.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run
