# Runs all that the gate leaves out. Check a change of this file with actionlint.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  target:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, mutants, test-machines]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      # ci.yml explains the image and its options.
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The tests build earlier releases from their commits.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/install ${{ matrix.target }}
      - run: make ${{ matrix.target }}

  # The lab needs the hybrid cgroup hierarchy, which GitHub's machines lack. Set the repository variable LAB_RUNNER to the label of a
  # runner that has it, runs as root, and has the tools that docs/internals/testing.md names.
  deploy-test:
    if: vars.LAB_RUNNER != ''
    runs-on: ${{ vars.LAB_RUNNER }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: make deploy-test
