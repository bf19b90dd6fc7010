# `make help` lists the targets. Each installs and builds what it needs; Node.js and make are enough.
# `make test` and `make run` must work with make 3.81, which macOS has, and may start only node, npm and /bin/sh.
SHELL := /bin/sh
# Make 3.81 ignores these flags, so no recipe may rely on them. They also keep make 4.3 from searching PATH itself, where it takes a folder for a program.
.SHELLFLAGS := -eu -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := build
BIN := node_modules/.bin
TSC := node node_modules/typescript/bin/tsc
GRPCURL := github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4
PIP_INSTALL := pip install --quiet --disable-pip-version-check --no-compile -r

# Arguments for `make run`, `make mutants` and `make bench`, for instance ARGS='--replicas 5'.
ARGS ?=

# The tests to run in place of a whole tier, for instance TEST=state/sessions/sessions or TEST='engines/**'.
TEST ?=
# The source files to run in place of the usual ones of each tier, for instance FILES=test/system/processes/tls.test.ts.
FILES =
# The parts that `make test-all` runs, for instance PART=shards.
PART ?= all
# The rows that `make test-machines` runs, for instance ROWS='node-26.0.0 busybox', and the checkout that it copies in place of this one.
ROWS =
SOURCE =
# `make mutants` runs only the mutants in these folders, for instance FOLDERS='src/state src/api'.
FOLDERS ?=
# SYNOD_EXHAUSTIVE=1 runs the full form of each test, and adds the slow files and *.soak.test.ts. SLOW=all only adds the slow files.
SYNOD_EXHAUSTIVE ?=
SLOW ?=
# Only `make test-all` draws a seed, so all other runs make the same random choices.
SYNOD_SEED ?= 1
export SYNOD_EXHAUSTIVE SYNOD_SEED

$(foreach file,$(FILES),$(if $(filter test/%.test.ts,$(wildcard $(file))),,$(error FILES must name test files, and $(file) is none)))
# The target of one tier would succeed without running the files of another.
$(if $(and $(FILES),$(filter 0,$(MAKELEVEL)),$(filter test test-real test-linux test-page interop,$(MAKECMDGOALS))),$(error only test-files takes FILES))

# Make ignores the exit code of $(shell), and a failed selection must not pass for an empty one.
checked = $(if $(filter ok,$(1)),$(filter-out ok,$(1)),$(error no tests were selected))
SELECT = node scripts/select-tests.js $(if $(filter 1,$(SYNOD_EXHAUSTIVE)),--exhaustive) $(if $(filter all,$(SLOW)),--slow)
selection = $(call checked,$(shell $(SELECT) $(1) && echo ok))
tests_in = $(call selection,--files '$(FILES)' tier $(1))
files_below = $(foreach path,$(wildcard $(1)/*),$(or $(call files_below,$(path)),$(path)))
NAMED_TESTS = 'build/test/$(TEST)?(.real)?(.soak).test.js'

# FORCE_COLOR would color a number, but not a string. With one job, mocha cannot load a file that has a top-level await.
CORES = $(shell node -p 'String(Math.max(2, os.availableParallelism()))')
# Tests with real clocks mostly wait, so more of them than there are cores run side by side.
LAB_JOBS ?= 4
REAL_JOBS ?= 3
MOCHA = $(BIN)/mocha --parallel --reporter build/test/progress-reporter.js
# A Node.js that no longer knows a flag of V8 would refuse to start with it.
v8_flags = $(shell node $(1:%=--%) --eval 0 2> /dev/null && echo $(foreach flag,$(1),--node-option $(flag)))
# Runs a mocha command, unless the selection has left it no files.
run_tests = $(if $(strip $(2)),$(1) $(2))
# A private /run keeps the names of network namespaces apart from those of other runs on this machine.
ISOLATED = unshare -rmn $(SHELL) -c 'mount -t tmpfs tmpfs /run && ip link set lo up && exec "$$@"' -

# `make scenarios`: runs of each suite, one suite (default: all), and runs side by side.
RUNS ?= 20
SUITE ?=
JOBS ?= 1
# DISK=real gives the servers of paxos and kvpaxos a disk; READS=log makes kvpaxos read through the log; ENGINE= runs the suite
# durability on one engine instead of both.
DISK ?= none
READS ?= barrier
ENGINE ?= paxos
SCENARIOS = node build/test/correctness/scenarios/run.js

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

.PHONY: help build build-tests package typecheck run test test-real test-all test-labs-on-disks compat test-linux test-linux-docs test-linux-hosts test-page interop apps scenarios sim sim-long mutants fuzz stress bench lint format gen clean

# An exclamation mark after the two number signs marks an everyday target.
help: ## list the targets
	@echo 'Everyday targets:'
	@awk -F ':.*##! ' '/^[a-z-]+:.*##! / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo; echo 'Other targets:'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: check-node dependencies
check-node:
	@command -v node > /dev/null || { echo 'Synod needs Node.js with npm, and PATH has no node.' >&2; exit 1; }
	@node scripts/check-node.cjs

dependencies: check-node
	@node scripts/install.js

# Single tests get an incremental build. All other targets replace such a build by a clean one.
QUICK_GOALS = build-tests $(if $(TEST)$(FILES),build test test-files test-real test-linux test-page interop)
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

.PHONY: code-cache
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

# Inlining by V8 costs short tests more CPU time than it saves, and simulations fill a small young generation too often.
test: build-tests ##! run the deterministic tests, and then the lab scenarios over gRPC
	@echo "SYNOD_SEED=$$SYNOD_SEED"
ifdef TEST
	$(MOCHA) --jobs $(CORES) $(NAMED_TESTS)
else
	@$(call run_tests,$(MOCHA) --jobs $(CORES) $(call v8_flags,no-turbo-inlining min-semi-space-size=64 max-semi-space-size=64) \
	  --require ./build/test/no-sockets.js, \
	  $(call tests_in,deterministic))
	@$(call run_tests,$(MOCHA) --jobs $(LAB_JOBS) $(call v8_flags,no-turbo-inlining),$(call tests_in,labs))
endif

test-real: build-tests ## run the other tests with real clocks, sockets, disks and processes
	@$(call run_tests,$(MOCHA) --jobs $(REAL_JOBS) $(call v8_flags,no-turbo-inlining),$(call tests_in,real))

.PHONY: left-out test-files lint-parts
left-out: ## list the test files that only test-all runs
	@$(SELECT) left-out

# Tiers without files are left out, because they would build their tools.
test-files: ## run the test files in FILES=, each as its tier requires
	$(call selection,check $(FILES))
	@$(MAKE) --no-print-directory --jobs 1 --keep-going TEST= test test-real $(if $(call tests_in,docs linux),test-linux) test-page \
	  $(if $(call tests_in,interop),interop)

test-all: build-tests ## run the tests in full with a new seed; PART= selects a part of scripts/test-parts.js
	@rm -rf build/crashes
	@$(MAKE) --no-print-directory --jobs 1 --keep-going test-files $(if $(filter labs all,$(PART)),test-labs-on-disks) SYNOD_EXHAUSTIVE=1 \
	  SYNOD_SEED=$(if $(filter file,$(origin SYNOD_SEED)),$$(node -p 'String(crypto.randomInt(2 ** 31))'),$(SYNOD_SEED)) \
	  FILES='$(call selection,parts $(PART))'
	@! ls build/crashes/*.log 2> /dev/null || { echo 'these processes have crashed' >&2; exit 1; }

lint-parts:
	@$(SELECT) check-parts

test-labs-on-disks: build-tests
	$(SCENARIOS) --runs 1 --suite paxos --disk real
	$(SCENARIOS) --runs 1 --suite kvpaxos --disk real --reads log

compat: build-tests ## upgrade the data of each release, and run the programs of the last one; needs the git history
	node build/test/external/compatibility/releases/build.js
	$(MOCHA) --jobs $(REAL_JOBS) $(call tests_in,compat)

# test-linux and interop both use these two clients.
build/interop/.shared: $(wildcard test/external/interop/node/*)
	@mkdir -p $(@D)
	cp -R test/external/interop/node $(@D)/ && npm ci --silent --prefix $(@D)/node
	GOBIN=$(CURDIR)/$(@D) go install $(GRPCURL)
	@touch $@

test-linux: build-tests build/interop/.shared $(if $(SYNOD_EXHAUSTIVE),build/go/.built) ## fill disks, cut networks, and run the commands of the docs; see docs/internals/testing.md for what it needs
ifdef TEST
	$(ISOLATED) $(MOCHA) --jobs 1 $(NAMED_TESTS)
else
	@$(MAKE) --no-print-directory --jobs 2 --keep-going --output-sync test-linux-docs test-linux-hosts
endif

# Each target has a network of its own. Its files use the same names and addresses, so they take turns.
test-linux-docs:
	@$(call run_tests,$(ISOLATED) $(MOCHA) --jobs 1,$(call tests_in,docs))

test-linux-hosts:
	@$(call run_tests,$(ISOLATED) $(MOCHA) --jobs 1,$(call tests_in,linux))

test-page: build-tests ## test the web pages in a browser; needs chromium, or its path in CHROMIUM=
	@$(call run_tests,$(MOCHA) --jobs 2,$(call tests_in,page))

# The pinned etcd, and the load generator of the benchmark.
build/go/.built: $(call files_below,bench/etcd) $(GO_CLIENT_SOURCES)
	go build -C bench/etcd -o $(CURDIR)/$(@D)/ . ./delay ./volume go.etcd.io/etcd/etcdutl/v3
	go build -C bench/etcd/load -o $(CURDIR)/$(@D)/load .
	@touch $@

# The older versions of etcd from which a move is tested. Only soak tests use them.
build/etcd/%/.built: test/external/differential/etcd/%/go.mod test/external/differential/etcd/%/go.sum
	go build -C $(<D) -o $(CURDIR)/$(@D)/etcd go.etcd.io/etcd/server/v3
	go build -C $(<D) -o $(CURDIR)/$(@D)/etcdutl go.etcd.io/etcd/etcdutl/v3
	@touch $@

interop: $(if $(if $(FILES),$(filter test/external/differential/%.soak.test.ts,$(FILES)),$(SYNOD_EXHAUSTIVE)),build/etcd/3.5/.built build/etcd/3.6/.built)

build/interop/.built: $(filter-out %.ts %.java test/external/interop/package-tools/%,$(call files_below,test/external/interop)) | build/go/.built build/interop/.shared
	cd test/external/interop/go && go build -o $(CURDIR)/build/interop/client .
	cd test/external/interop/etcd && go build -o $(CURDIR)/build/interop/etcd/etcdctl go.etcd.io/etcd/etcdctl/v3
	ln -sf ../../go/etcd ../../go/etcdutl $(@D)/etcd/
	rm -rf $(@D)/java
	mvn --quiet --file test/external/interop/java dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/build/interop/java/lib
	GOBIN=$(CURDIR)/build/interop go install github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible
	GOBIN=$(CURDIR)/build/interop/grpc go install google.golang.org/grpc/interop/client@v1.86.0
	python3 -m venv --clear build/interop/venv
	build/interop/venv/bin/$(PIP_INSTALL) test/external/interop/python/requirements.txt
	@touch $@

build/clients/java/.built: examples/retries/RepeatWrites.java $(wildcard test/external/interop/java/src/*.java) build/interop/.built
	rm -rf $(@D)
	javac -Xlint:all -Werror -cp 'build/interop/java/lib/*' -d $(@D) $(filter %.java,$^)
	@touch $@

.PHONY: clients
clients: $(GO_CLIENT_PROGRAMS) build/clients/go/tests $(PYTHON_BUILD)/suite build/clients/java/.built ## build the programs that test the clients for Go, Python and Java

interop: build-tests build/interop/.built clients ## call clusters from other languages, and compare them with etcd; needs Go, Python, Java, Maven, curl, nginx, haproxy and etcdctl 3.4
	@$(call run_tests,$(MOCHA) --jobs 2,$(call tests_in,interop))

build/apps/.built: test/external/apps/requirements.txt
	python3 -m venv --clear $(@D)/venv
	$(@D)/venv/bin/$(PIP_INSTALL) $<
	@touch $@

build/apps/kubernetes/.built:
	micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --channel conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3
	@touch $@

build/apps/helm/.built:
	micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --channel conda-forge kubernetes-helm=4.2.0
	@touch $@

build/apps/bucket/.built:
	micromamba create --quiet --yes --prefix $(CURDIR)/$(@D)/oldest --channel conda-forge rclone=1.61.1
	micromamba create --quiet --yes --prefix $(CURDIR)/$(@D)/newest --channel conda-forge rclone=1.73.3 seaweedfs=4.18
	@touch $@

build/envtest/suite: $(wildcard test/external/apps/release/envtest/*)
	go build -C test/external/apps/release/envtest -o $(CURDIR)/$@ .
	@touch $@

# kubeadm's command line has fixed ports, so Kubernetes gets a network of its own.
apps: build-tests build/interop/.built build/apps/.built build/apps/bucket/.built build/apps/kubernetes/.built build/apps/helm/.built build/envtest/suite release ## run Kubernetes, Patroni and etcd3gw on Synod and on etcd, and test the archive and backups to S3; needs what interop and release need, strace and PostgreSQL
	@$(ISOLATED) $(MOCHA) --jobs 1 $(call tests_in,apps-isolated)
	@$(MOCHA) --jobs 2 $(call tests_in,apps)

build/lab/.built: test/system/deploy/lab/build-roots.sh
	$< $(@D)
	@touch $@

# Each file gets a new lab, in which mocha runs on the Node.js of the release.
.PHONY: deploy-test
deploy-test: build-tests release build/lab/.built build/go/.built build/apps/kubernetes/.built build/apps/helm/.built ## run the release under systemd, podman, kubeadm and Helm; needs root, debootstrap, Go and micromamba
	@failed=0; for file in $(if $(TEST),$(NAMED_TESTS),$(call tests_in,deploy)); do \
	  test/system/deploy/lab/run.sh build/node/bin/node $(BIN)/mocha --bail --exit "$$file" || failed=1; done; exit $$failed

.PHONY: test-machines
test-machines: build-tests ## take fresh copies through make run and make test on other Node.js versions, on arm64, and with users' habits; ROWS= selects
	SYNOD_ROWS='$(ROWS)' SYNOD_SOURCE='$(SOURCE)' $(BIN)/mocha $(call tests_in,machines)

scenarios: build-tests ## run the lab scenarios again and again; continues an interrupted series
	$(SCENARIOS) --runs "$(RUNS)" --suite "$(SUITE)" --jobs "$(JOBS)" --disk "$(DISK)" --reads "$(READS)" --engine "$(if $(filter file,$(origin ENGINE)),,$(ENGINE))"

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

bench: build-tests build/go/.built build/etcdctl/etcdctl node ## compare the speed of Synod and etcd; ARGS='--baseline DIR' compares two builds; needs Go and micromamba
	@$(on_release_node) \
	  node build/bench/versus-etcd.js $(ARGS)

.PHONY: endurance
endurance: build-tests node ## check for an hour that memory, descriptors and files do not grow; ARGS=--help; needs micromamba
	@$(on_release_node) \
	  node build/bench/endurance.js $(ARGS)

.PHONY: test-bench
test-bench: build-tests build/go/.built build/etcdctl/etcdctl ## check that each row of the benchmark can be measured; run it alone
	$(BIN)/mocha build/test/tooling/bench/all-rows.soak.test.js

typecheck: dependencies ## check the types
	for project in . tsconfig.client.json src/page/browser src/diagram/browser; do $(TSC) --noEmit -p $$project || exit; done

.PHONY: lint-patterns
lint-patterns: dependencies
	node scripts/check-patterns.js

lint: lint-parts typecheck lint-patterns ##! check types, style, regular expressions, layers and the compatibility of proto/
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
