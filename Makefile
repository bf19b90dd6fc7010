# `make help` lists the targets. Each installs and builds what it needs; Node.js and make are enough.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := build
BIN := node_modules/.bin
INSTALLED := node_modules/.package-lock.json
# TypeScript 7 compiles ten times as fast as version 6, which is installed because dependency-cruiser and tests need its API.
TSC := node node_modules/@typescript/native/bin/tsc
BUILT := build/.built
TESTS_BUILT := build/.tests-built
PAGE := build/src/page/browser
GRPCURL := github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4
PIP_INSTALL := pip install --quiet --disable-pip-version-check --no-compile -r

# Arguments for `make run`, `make mutants` and `make bench`, for instance ARGS='--replicas 5'.
ARGS ?=

# The tests to run in place of a whole tier, for instance TEST=state/sessions or TEST='engines/**'.
TEST ?=
# The source files to run in place of the usual ones of each tier, for instance FILES=test/processes/tls.test.ts.
FILES =
# The parts that `make test-all` runs, for instance PART=shards.
PART ?= $(PARTS)
# `make mutants` runs only the mutants in these folders, for instance FOLDERS='src/state src/api'.
FOLDERS ?=
# SYNOD_EXHAUSTIVE=1 runs the full form of each test, and adds the slow files and *.soak.test.ts. SLOW=all only adds the slow files.
SYNOD_EXHAUSTIVE ?=
SLOW ?=
# Only `make test-all` draws a seed, so all other runs make the same random choices.
SYNOD_SEED ?= 1
export SYNOD_EXHAUSTIVE SYNOD_SEED

include test/parts.mk

$(foreach file,$(FILES),$(if $(filter test/%.test.ts,$(wildcard $(file))),,$(error FILES must name test files, and $(file) is none)))
# The target of one tier would succeed without running the files of another.
$(if $(and $(FILES),$(filter 0,$(MAKELEVEL)),$(filter test test-real test-linux test-page interop,$(MAKECMDGOALS))),$(error only test-files takes FILES))

SLOW_FILES = $(patsubst %,test/%.test.ts,$(shell grep '^[a-z]' test/slow-files.txt))
LEFT_OUT = $(if $(filter 1,$(SYNOD_EXHAUSTIVE)),,%.soak.test.ts $(if $(filter all,$(SLOW)),,$(SLOW_FILES)))
selected = $(if $(FILES),$(filter $(1),$(FILES)),$(filter-out $(LEFT_OUT),$(1)))

# The folder or the name of a test file determines its tier; see docs/internals/testing.md.
sources_in = $(sort $(subst /./,/,$(shell find $(1:%=test/%/) -name '*.test.ts')))
tests_in = $(patsubst %.ts,build/%.js,$(call selected,$(call sources_in,$(1))))
SEPARATE_TESTS = $(call tests_in,linux page interop differential)
OTHER_TESTS = $(filter-out $(SEPARATE_TESTS) $(OWN_TARGETS:%=build/%),$(call tests_in,.))
LAB_TESTS = $(call tests_in,$(addprefix scenarios/,omnipaxos primary-backup kvpaxos paxos view))
REAL_TESTS = $(filter build/test/scenarios/% build/test/processes/% %.real.test.js %.real.soak.test.js,$(OTHER_TESTS))
DETERMINISTIC_TESTS = $(filter-out $(REAL_TESTS),$(OTHER_TESTS))
# Moves the files of the given folders to the front: slow files start first, so that fast ones fill the end of a run.
slow_first = $(foreach folder,$(1),$(filter build/test/$(folder)/%,$(2))) $(filter-out $(1:%=build/test/%/%),$(2))
NAMED_TESTS = 'build/test/$(TEST)?(.real)?(.soak).test.js'

CORES = $(shell node -p 'os.availableParallelism()')
# Tests with real clocks mostly wait, so more of them than there are cores run side by side.
LAB_JOBS ?= 4
REAL_JOBS ?= 3
MOCHA = $(BIN)/mocha --parallel --reporter build/test/progress-reporter.js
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
SCENARIOS = node build/test/scenarios/run.js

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

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: $(BUILT) ## compile the product to build/

build-tests: $(TESTS_BUILT) ## compile the tests and benchmarks too

$(INSTALLED): package.json package-lock.json .npmrc
	npm ci --ignore-scripts
	@touch $@

# Folders are prerequisites too, so that a deleted source file takes its output with it. `make lint` checks the types.
# The libraries and fonts of the pages are copied, so that the package does not depend on them.
$(BUILT): $(INSTALLED) $(shell find src/. gen/. proto/.) $(wildcard tsconfig*.json scripts/bundle*.js)
	@rm -rf build/src build/gen $@
	$(TSC) --noCheck -p tsconfig.build.json
	node scripts/bundle.js build/src/cli/main.js
	node scripts/bundle-client.js
	$(TSC) --noCheck -p src/page/browser
	$(TSC) --noCheck -p src/diagram/browser
	$(BIN)/buf build --as-file-descriptor-set -o build/descriptors.binpb
	@cp src/diagram/browser/*.css build/src/diagram/browser
	@cp node_modules/preact/{dist/preact,hooks/dist/hooks,jsx-runtime/dist/jsxRuntime}.mjs node_modules/uplot/dist/uPlot.min.css \
	  node_modules/@fontsource-variable/ibm-plex-sans/files/*-latin-wght-normal.woff2 \
	  node_modules/@fontsource/ibm-plex-mono/files/*-latin-400-normal.woff2 $(PAGE)
	@cp node_modules/uplot/dist/uPlot.esm.js $(PAGE)/uplot.mjs
	@(cd node_modules && tail -n +1 {preact,uplot,@fontsource*/ibm-plex-*}/LICENSE) > $(PAGE)/LICENSES.txt
	@cp src/page/browser/*.{css,svg,html} $(PAGE)
	@sh release/commit.sh > build/commit
	@chmod +x build/src/cli/{main,viewd,pbd,pbc}.js
	@mkdir -p build/bin && ln -sf ../src/cli/main.js build/bin/synod
	@for program in viewd pbd pbc; do ln -sf ../src/cli/$$program.js build/bin/$$program; done
	@touch $@

$(TESTS_BUILT): $(BUILT) $(shell find test/. bench/. -name fixtures -prune -o -type d -print -o -name '*.ts' -print)
	@rm -rf build/test build/bench $@
	$(TSC) -p tsconfig.test.json
	node scripts/bundle.js build/test/scenarios/durability/replica-main.js
	@touch $@

package: build ## pack the npm packages synod and synod-client into build/
	npm pack --silent --pack-destination build . ./build/synod-client

include release/release.mk

.PHONY: code-cache
# The bytecode of a bundle fits only the version of Node.js that wrote it. This writes it again, with the one in PATH.
code-cache: build-tests
	for bundle in $$(find $(CURDIR)/build/{src,test} -name '*.bundle.cjs'); do \
	  node --eval 'require("./build/src/nodejs/code-cache.js").writeCodeCache(process.argv[1])' $$bundle; done

# At a terminal the cluster gets a process group of its own (set -m): Ctrl-C would otherwise end make by the signal, and hide the
# exit code. Without a terminal it replaces the shell, so that a signal to make reaches it.
run: build ## run a cluster of three replicas on this machine
	@if [ -t 0 ]; then set -m; node build/src/cli/main.js dev $(ARGS); exit $$?; fi; \
	  exec node build/src/cli/main.js dev $(ARGS)

# Inlining by V8 costs short tests more CPU time than it saves, and simulations fill a small young generation too often.
test: build-tests ## run the deterministic tests, and then the lab scenarios over gRPC
	@echo 'SYNOD_SEED=$(SYNOD_SEED)'
ifdef TEST
	$(MOCHA) --jobs $(CORES) $(NAMED_TESTS)
else
	@$(call run_tests,$(MOCHA) --jobs $(CORES) --node-option no-turbo-inlining --node-option min-semi-space-size=64 \
	  --node-option max-semi-space-size=64 --require ./build/test/no-sockets.js, \
	  $(call slow_first,sim contract check state/snapshot engines storage,$(DETERMINISTIC_TESTS)))
	@$(call run_tests,$(MOCHA) --jobs $(LAB_JOBS) --node-option no-turbo-inlining,$(call slow_first,scenarios/omnipaxos,$(LAB_TESTS)))
endif

test-real: build-tests ## run the other tests with real clocks, sockets, disks and processes
	@$(call run_tests,$(MOCHA) --jobs $(REAL_JOBS) --node-option no-turbo-inlining, \
	  $(call slow_first,compatibility scenarios processes,$(filter-out $(LAB_TESTS),$(REAL_TESTS))))

.PHONY: left-out test-files lint-parts
left-out: ## list the test files that only test-all runs
	@printf '%s\n' $(filter $(LEFT_OUT),$(FILES_OF_PARTS))

# Tiers without files are left out, because they would build their tools.
test-files: ## run the test files in FILES=, each as its tier requires
	$(if $(filter-out $(FILES_OF_PARTS),$(or $(FILES),none)),$(error FILES must name files of test-all, such as test/tidy.test.ts))
	@$(MAKE) --no-print-directory --jobs 1 --keep-going TEST= test test-real $(if $(call tests_in,linux),test-linux) test-page \
	  $(if $(call tests_in,interop differential),interop)

test-all: ## run the tests in full with a new seed; PART= selects a part of test/parts.mk
	$(if $(filter-out $(PARTS),$(or $(PART),none)),$(error PART must be one of: $(PARTS)))
	@rm -rf build/crashes
	@$(MAKE) --no-print-directory --jobs 1 --keep-going test-files $(if $(filter labs,$(PART)),test-labs-on-disks) SYNOD_EXHAUSTIVE=1 \
	  SYNOD_SEED=$(if $(filter file,$(origin SYNOD_SEED)),$$(node -p 'crypto.randomInt(2 ** 31)'),$(SYNOD_SEED)) \
	  FILES='$(foreach part,$(PART),$(call files_of,$(part)))'
	@! ls build/crashes/*.log 2> /dev/null || { echo 'these processes have crashed' >&2; exit 1; }

lint-parts:
	$(if $(FILES_WITHOUT_PART),$(error test/parts.mk has no part for $(FILES_WITHOUT_PART)))

test-labs-on-disks: build-tests
	$(SCENARIOS) --runs 1 --suite paxos --disk real
	$(SCENARIOS) --runs 1 --suite kvpaxos --disk real --reads log

compat: build-tests ## upgrade clusters of each release, and run its examples; needs the git history
	$(BIN)/mocha $(call tests_in,compatibility/releases)

# test-linux and interop both use these two clients.
build/interop/.shared: $(wildcard test/interop/node/*)
	@mkdir -p $(@D)
	cp -R test/interop/node $(@D)/ && npm ci --silent --prefix $(@D)/node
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
	@$(call run_tests,$(ISOLATED) $(MOCHA) --jobs 1,$(call tests_in,linux/docs))

test-linux-hosts:
	@$(call run_tests,$(ISOLATED) $(MOCHA) --jobs 1,$(filter-out $(call tests_in,linux/docs),$(call tests_in,linux)))

test-page: build-tests ## test the web pages in a browser; needs chromium, or its path in CHROMIUM=
	@$(call run_tests,$(MOCHA) --jobs 2,$(call tests_in,page))

# The pinned etcd, and the load generator of the benchmark.
build/go/.built: $(shell find bench/etcd/. -type f)
	go build -C bench/etcd -o $(CURDIR)/$(@D)/ . ./load ./delay go.etcd.io/etcd/etcdutl/v3
	@touch $@

build/interop/.built: $(shell find test/interop/. -type f ! -name '*.ts' ! -path '*/package-tools/*') | build/go/.built build/interop/.shared
	cd test/interop/go && go build -o $(CURDIR)/build/interop/client .
	cd test/interop/etcd && go build -o $(CURDIR)/build/interop/etcd/client . && \
	  go build -o $(CURDIR)/build/interop/etcd/etcdctl go.etcd.io/etcd/etcdctl/v3
	ln -sf ../../go/{etcd,etcdutl} $(@D)/etcd/
	mvn --quiet --file test/interop/java dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/build/interop/java/lib
	javac -cp 'build/interop/java/lib/*' -d build/interop/java/classes test/interop/java/src/*.java
	GOBIN=$(CURDIR)/build/interop go install github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible
	GOBIN=$(CURDIR)/build/interop/grpc go install google.golang.org/grpc/interop/client@v1.85.0
	python3 -m venv build/interop/venv
	build/interop/venv/bin/$(PIP_INSTALL) test/interop/python/requirements.txt
	@touch $@

interop: build-tests build/interop/.built ## call clusters from other languages, and compare them with etcd; needs Go, Python 3, Maven, curl, nginx, haproxy and etcdctl 3.4
	@$(call run_tests,$(MOCHA) --jobs 2,$(call slow_first,interop,$(call tests_in,interop differential)))

build/apps/.built: test/apps/requirements.txt
	python3 -m venv $(@D)/venv
	$(@D)/venv/bin/$(PIP_INSTALL) $<
	@touch $@

build/apps/kubernetes/.built:
	micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --channel conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3
	@touch $@

build/envtest/suite: $(wildcard test/apps/release/envtest/*)
	go build -C test/apps/release/envtest -o $(CURDIR)/$@ .
	@touch $@

# kubeadm's command line has fixed ports, so Kubernetes gets a network of its own.
apps: build-tests build/interop/.built build/apps/.built build/apps/kubernetes/.built build/envtest/suite release ## run Kubernetes, Patroni and etcd3gw on Synod and on etcd, and test the archive; needs what interop and release need, strace and PostgreSQL
	@$(ISOLATED) $(MOCHA) --jobs 1 $(call tests_in,apps/kubernetes apps/release)
	@$(MOCHA) --jobs 2 $(filter-out $(call tests_in,apps/kubernetes apps/release),$(call tests_in,apps))

build/lab/.built: test/deploy/lab/build-roots.sh
	$< $(@D)
	@touch $@

# Each file gets a new lab, in which mocha runs on the Node.js of the release.
.PHONY: deploy-test
deploy-test: build-tests release build/lab/.built build/go/.built build/apps/kubernetes/.built ## run the release under systemd, podman and kubeadm; needs root, debootstrap, Go and micromamba
	@failed=0; for file in $(if $(TEST),$(NAMED_TESTS),$(call tests_in,deploy)); do \
	  test/deploy/lab/run.sh build/node/bin/node $(BIN)/mocha --bail --exit "$$file" || failed=1; done; exit $$failed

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
	node build/test/mutants/run.js $(addprefix --folder=,$(FOLDERS)) $(ARGS)

fuzz: build-tests ## send random messages to all services of a cluster; SEED=, COUNT=, ENGINE= or ARGS=--help
	node build/test/fuzz/run.js $(FUZZ_FLAGS) $(ARGS)

stress: build-tests ## drive real replicas with a small heap hard; ARGS=--help
	node build/test/stress/run.js $(ARGS)

# The rest of a command runs on the Node.js of the release, with its bytecode. The exit restores the bytecode of the usual one.
on_release_node = trap "PATH='$$PATH' $(MAKE) --silent code-cache" EXIT; PATH=$(CURDIR)/build/node/bin:$$PATH; $(MAKE) --silent code-cache;

bench: build-tests build/go/.built node ## compare the speed of Synod and etcd; ARGS='--baseline DIR' compares two builds; needs Go and micromamba
	@$(on_release_node) \
	  node build/bench/versus-etcd.js $(ARGS)

.PHONY: endurance
endurance: build-tests node ## check for an hour that memory, descriptors and files do not grow; ARGS=--help; needs micromamba
	@$(on_release_node) \
	  node build/bench/endurance.js $(ARGS)

.PHONY: test-bench
test-bench: build-tests build/go/.built ## check that each row of the benchmark can be measured; run it alone
	$(BIN)/mocha build/test/bench/all-rows.soak.test.js

typecheck: $(INSTALLED) ## check the types
	for project in . src/page/browser src/diagram/browser; do $(TSC) --noEmit -p $$project; done

.PHONY: lint-patterns
lint-patterns: $(INSTALLED)
	node scripts/check-patterns.js

lint: lint-parts typecheck lint-patterns ## check types, style, regular expressions, layers and the compatibility of proto/
	$(BIN)/oxlint src test bench
	$(BIN)/buf lint
	$(BIN)/buf format --diff --exit-code --path proto/synod
	@rm -rf build/gen-fresh && $(BIN)/buf generate -o build/gen-fresh && \
	  $(BIN)/buf generate --template buf.gen.etcd.yaml -o build/gen-fresh
	@diff -r gen build/gen-fresh/gen || { echo 'gen/ differs from what proto/ generates: run make gen and commit it' >&2; exit 1; }
	for old in test/fixtures/*/descriptors.binpb; do $(BIN)/buf breaking --against "$$old"; done
	$(BIN)/depcruise src test bench --config .dependency-cruiser.js --output-type err
	$(BIN)/oxfmt --check

format: $(INSTALLED) ## format all files
	$(BIN)/buf format --write --path proto/synod
	$(BIN)/oxfmt

gen: $(INSTALLED) ## generate gen/ from proto/
	$(BIN)/buf generate
	$(BIN)/buf generate --template buf.gen.etcd.yaml

clean: ## remove build/
	rm -rf build
