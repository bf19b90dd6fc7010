# `make help` lists the targets. Each installs and builds what it needs; Node.js and make are enough.
# `make test` and `make run` must work with make 3.81, which macOS has, and may start only node, npm and /bin/sh.
SHELL := /bin/sh
# Make 3.81 ignores these flags, so no recipe may rely on them. They also keep make 4.3 from searching PATH itself, where it takes a folder for a program.
.SHELLFLAGS := -eu -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := build
BIN := node_modules/.bin
TSC := node node_modules/typescript/bin/tsc

# Arguments for `make run`, `make mutants` and `make bench`, for instance ARGS='--replicas 5'.
ARGS ?=

# The tests to run, for instance TEST=state/sessions/sessions or TEST='engines/** page/dev'.
TEST ?=
# The rows that `make test-machines` runs, for instance ROWS='node-26.0.0 busybox', and the checkout that it copies in place of this one.
ROWS =
SOURCE =
# `make mutants` runs only the mutants in these folders, for instance FOLDERS='src/state src/api'.
FOLDERS ?=
# Only `make test-all` draws a seed, so all other runs make the same random choices.
SYNOD_SEED ?= $(if $(filter test-all,$(MAKECMDGOALS)),,1)
export SYNOD_SEED

# `make scenarios`: runs of each suite, one suite (default: all), and runs side by side.
RUNS ?= 20
SUITE ?=
JOBS ?= 1
# DISK=real gives the servers of paxos and kvpaxos a disk; READS=log makes kvpaxos read through the log; ENGINE= runs the suite
# durability on one engine instead of both.
DISK ?= none
READS ?= barrier
ENGINE ?= paxos

# `make sim`: number of seeds and the first one, for each engine unless ENGINE= is given, in JOBS= processes (default: one a core).
SEEDS ?= 1000
FROM ?= 1
SIM_FLAGS = --engine "$(if $(filter file,$(origin ENGINE)),all,$(ENGINE))" $(if $(filter file,$(origin JOBS)),,--jobs "$(JOBS)")
# Three groups and the archive get a tenth of the seeds. primary-backup has neither.
sim_seeds = node build/src/cli/main.js sim $(SIM_FLAGS) --from "$(FROM)" --seeds "$(1)"
sim_tenth = $(if $(filter primary-backup,$(ENGINE)),,$(call sim_seeds,$$((($(1) + 9) / 10))) $(2))
sim_group_seeds = $(call sim_tenth,$(1),--groups 3 $(2))
LONG_SEEDS = $(if $(filter file,$(origin SEEDS)),20000,$(SEEDS))

# `make fuzz`: seed of the messages, their number for each engine, and one engine (default: all).
FUZZ_FLAGS = $(if $(SEED),--seed "$(SEED)") $(if $(COUNT),--count "$(COUNT)") \
  $(if $(filter file,$(origin ENGINE)),,--engine "$(ENGINE)")

.PHONY: help check-node dependencies build build-tests package code-cache run test test-real test-all deploy-test test-machines
.PHONY: scenarios sim sim-long mutants fuzz stress bench endurance typecheck lint-patterns lint format gen clean

# An exclamation mark after the two number signs marks an everyday target.
help: ## list the targets
	@echo 'Everyday targets:'
	@awk -F ':.*##! ' '/^[a-z-]+:.*##! / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo; echo 'Other targets:'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

check-node:
	@command -v node > /dev/null || { echo 'Synod needs Node.js with npm, and PATH has no node.' >&2; exit 1; }
	@node scripts/check-node.cjs

dependencies: check-node
	@node scripts/install.js

# Single tests get an incremental build. All other targets replace such a build by a clean one.
QUICK_GOALS = build-tests $(if $(TEST),build test)
BUILD = node scripts/build.js $(if $(filter-out $(QUICK_GOALS),$(or $(MAKECMDGOALS),build)),,--incremental)

build: dependencies ##! compile the product to build/
	@$(BUILD)

build-tests: dependencies ## compile the tests and benchmarks too; after an edit, only the edited files
	@$(BUILD) --tests

package: build ## pack the npm packages synod and synod-client into build/
	npm pack --silent --pack-destination build . ./build/synod-client

include release/release.mk
include clients/go/go.mk
include clients/python/python.mk
include scripts/test-tools.mk

# The bytecode of a bundle fits only the version of Node.js that wrote it. This writes it again, with the one in PATH.
code-cache: build-tests
	for bundle in $$(find build/src build/test -name '*.bundle.cjs'); do \
	  node --eval 'require("./build/src/nodejs/code-cache.js").writeCodeCache(process.argv[1])' "$$PWD/$$bundle" || exit; done

# In the foreground of a terminal, the cluster gets a process group of its own (set -m): Ctrl-C would otherwise end make by the signal,
# and hide the exit code. dash cannot do that reliably. Otherwise the cluster replaces the shell, so that a signal to make reaches it.
run: build ##! run a cluster of three replicas on this machine
	@set -- node build/src/cli/main.js dev $(ARGS); \
	  { read -r _ _ _ _ group _ _ foreground _ < /proc/$$$$/stat; } 2> /dev/null || true; \
	  if [ -t 0 ] && [ "$${group-}" = "$${foreground-}" ] && [ -x /bin/bash ]; then exec /bin/bash -c 'set -m; "$$@"; exit $$?' - "$$@"; fi; \
	  exec "$$@"

RUN_TESTS = @exec node build/test/runner/run.js $@ $(foreach pattern,$(TEST),'$(pattern)')

test: build-tests ##! run the deterministic tests and the lab scenarios, or the files in TEST=
	$(RUN_TESTS)

test-real: build-tests ## run the other quick tests, which have real clocks, processes, a browser and other clients
	$(RUN_TESTS)

test-all: build-tests ## run all tests in full, with a new seed; continues where it was interrupted
	$(RUN_TESTS)

# Each file gets a new lab, in which mocha runs on the Node.js of the release.
deploy-test: build-tests release build/lab/.built build/go/.built build/apps/kubernetes/.built build/apps/helm/.built ## run the release under systemd, podman, kubeadm and Helm; needs root, debootstrap, Go and micromamba
	@failed=0; for file in build/test/$(or $(TEST),system/deploy/*).test.js; do \
	  test/system/deploy/lab/run.sh build/node/bin/node $(BIN)/mocha --bail --exit "$$file" || failed=1; done; exit $$failed

test-machines: build-tests ## take fresh copies through make run and make test on other Node.js versions, on arm64, and with users' habits; ROWS= selects
	SYNOD_ROWS='$(ROWS)' SYNOD_SOURCE='$(SOURCE)' $(BIN)/mocha build/test/system/machines/rows.test.js

scenarios: build-tests ## run the lab scenarios again and again; continues an interrupted series
	node build/test/correctness/scenarios/run.js --runs "$(RUNS)" --suite "$(SUITE)" --jobs "$(JOBS)" --disk "$(DISK)" --reads "$(READS)" --engine "$(if $(filter file,$(origin ENGINE)),,$(ENGINE))"

sim: build ## simulate clusters under random faults, with one group and with three
	$(call sim_seeds,$(SEEDS))
	$(call sim_group_seeds,$(SEEDS))
	$(call sim_tenth,$(SEEDS),--archive)
	$(call sim_group_seeds,$(SEEDS),--archive)

sim-long: build ## simulate 20,000 seeds in parts; continues where it was interrupted
	@mkdir -p build/sim
	$(call sim_seeds,$(LONG_SEEDS)) --record build/sim/parts.jsonl
	$(call sim_group_seeds,$(LONG_SEEDS),--record build/sim/parts.jsonl)

mutants: build-tests ## break one rule after the other, and check that the simulator notices
	node build/test/correctness/mutants/run.js $(addprefix --folder=,$(FOLDERS)) $(ARGS)

fuzz: build-tests ## send random messages to all services of a cluster; SEED=, COUNT=, ENGINE= or ARGS=--help
	node build/test/system/fuzz/run.js $(FUZZ_FLAGS) $(ARGS)

stress: build-tests ## drive real replicas with a small heap hard; ARGS=--help
	node build/test/system/stress/run.js $(ARGS)

# The rest of a command runs on the Node.js of the release, with its bytecode. The exit restores the bytecode of the usual one.
on_release_node = trap "PATH='$$PATH' $(MAKE) --silent code-cache" EXIT; PATH=$(CURDIR)/build/node/bin:$$PATH; $(MAKE) --silent code-cache &&

bench: build-tests bench-tools node ## compare the speed of Synod and etcd; ARGS='--baseline DIR' compares two builds; needs Go and micromamba
	@$(on_release_node) \
	  node build/bench/versus-etcd.js $(ARGS)

endurance: build-tests node ## check for an hour that memory, descriptors and files do not grow; ARGS=--help; needs micromamba
	@$(on_release_node) \
	  node build/bench/endurance.js $(ARGS)

typecheck: dependencies ## check the types
	for project in . tsconfig.client.json src/page/browser src/diagram/browser; do $(TSC) --noEmit -p $$project || exit; done

lint-patterns: dependencies
	node scripts/check-patterns.js

lint: typecheck lint-patterns ##! check types, style, regular expressions, layers and the compatibility of proto/
	$(BIN)/oxlint src test bench
	node scripts/check-thresholds.js
	$(BIN)/oxlint --config scripts/oxlintrc.json scripts release
	$(BIN)/buf lint
	$(BIN)/buf format --diff --exit-code --path proto/synod
	@rm -rf build/gen-fresh && $(BIN)/buf generate -o build/gen-fresh && \
	  $(BIN)/buf generate --template buf.gen.etcd.yaml -o build/gen-fresh
	@diff -r gen build/gen-fresh/gen || { echo 'gen/ differs from what proto/ generates: run make gen and commit it' >&2; exit 1; }
	for old in test/fixtures/api/*/descriptors.binpb test/fixtures/format-*/descriptors.binpb; do $(BIN)/buf breaking --against "$$old" || exit; done
	$(BIN)/depcruise src test bench --config .dependency-cruiser.js --output-type err
	$(BIN)/oxfmt --check

format: dependencies ##! format all files
	$(BIN)/buf format --write --path proto/synod
	$(BIN)/oxfmt

gen: dependencies ##! generate gen/ from proto/
	$(BIN)/buf generate
	$(BIN)/buf generate --template buf.gen.etcd.yaml

clean: ##! remove build/
	rm -rf build
