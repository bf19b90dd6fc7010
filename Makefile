# `make help` lists the targets. Each installs and builds what it needs; Node.js and make are enough.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := build
BIN := node_modules/.bin
INSTALLED := node_modules/.package-lock.json
# TypeScript 7 compiles ten times as fast as version 6, which is installed because eslint needs its API.
TSC := node node_modules/@typescript/native/bin/tsc
BUILT := build/.built
TESTS_BUILT := build/.tests-built
PAGE := build/src/page/browser
GRPCURL := github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4

# Arguments for `make run`, `make mutants` and `make bench`, for instance ARGS='--replicas 5'.
ARGS ?=

# `make test`: how many test files run side by side, and the tests to run, for instance TEST=kv/sessions or TEST='engines/**'.
TEST_JOBS ?= 4
TEST ?=
# Slow files come first, so that the fast ones fill the end of the run.
TEST_FILES := $(if $(TEST),'build/test/$(TEST).test.js','build/test/{engines,sim}/**/*.test.js' \
  'build/test/{scenarios,processes}/**/*.test.js' 'build/test/!(engines|sim|scenarios|processes|linux|interop|page)/**/*.test.js' \
  'build/test/*.test.js')
# These hold limits of time, so they run alone.
TIMED_TESTS := $(addprefix processes/,kill-replica kill-leader busy-machine greedy-clients members-changed kubernetes) \
  $(addprefix scenarios/omnipaxos/,election-timeouts steady)
# These run busy clusters on real disks, so only two of them run side by side in `make test-all`.
CLUSTER_TESTS := processes/* scenarios/durability/* scenarios/omnipaxos/kv-persistence
# These repeat or enumerate what the simulator, the contract suite and faster tests check. Only `make test-all` runs them.
LONG_TESTS := $(TIMED_TESTS) scenarios/durability/* scenarios/omnipaxos/kv-* $(addprefix sim/,found-seeds impostor members) \
  $(addprefix processes/,any-replica catch-up check dev-data dev-data-loss log-truncation members* primary-backup-* sim \
  snapshot-restore tls viewd) $(addprefix storage/wal/,log-damage write-ahead-log-crashes) fuzz/fuzzer \
  $(addprefix replica/,directory/data-directory-crashes impossible-messages) \
  $(addprefix check/linearizable/,against-reference large-histories) server/monitoring/tracing
compiled = $(foreach test,$(1),$(2)'build/test/$(test).test.js')
MOCHA_PARALLEL = $(BIN)/mocha --parallel --reporter build/test/progress-reporter.js
MOCHA_ISOLATED = unshare -rmn $(SHELL) -c 'ip link set lo up && exec "$$@"' - $(BIN)/mocha

# `make scenarios`: runs of each suite, one suite (default: all), and runs side by side.
RUNS ?= 20
SUITE ?=
JOBS ?= 1
# DISK=real gives the servers of paxos and kvpaxos a disk; READS=log makes kvpaxos read through the log; ENGINE=omnipaxos runs
# the suite durability on that engine.
DISK ?= none
READS ?= barrier
ENGINE ?= paxos
SCENARIOS = node build/test/scenarios/run.js

# `make sim`: number of seeds and the first one, for each engine unless ENGINE= is given, in JOBS= processes (default: one a core).
SEEDS ?= 1000
FROM ?= 1
SIM_FLAGS = --engine "$(if $(filter file,$(origin ENGINE)),all,$(ENGINE))" $(if $(filter file,$(origin JOBS)),,--jobs "$(JOBS)")

# `make fuzz`: seed of the messages, their number for each engine, and one engine (default: all).
FUZZ_FLAGS = $(if $(SEED),--seed "$(SEED)") $(if $(COUNT),--count "$(COUNT)") \
  $(if $(filter file,$(origin ENGINE)),,--engine "$(ENGINE)")

.PHONY: help build build-tests package typecheck run test test-all test-linux test-page interop scenarios sim sim-long mutants fuzz bench lint format gen clean

help: ## list the targets
	@sed -nE 's/^([a-z-]+):[^#]*## (.*)/\1\t\2/p' Makefile | expand -t 14

build: $(BUILT) ## compile the product to build/

build-tests: $(TESTS_BUILT) ## compile the tests and benchmarks too

$(INSTALLED): package.json package-lock.json .npmrc
	npm ci --ignore-scripts
	@touch $@

# Folders are prerequisites too, so that a deleted source file takes its output with it. `make lint` checks the types.
# The libraries and fonts of the pages are copied, so that the package does not depend on them.
$(BUILT): $(INSTALLED) $(shell find src/. gen/. proto/.) $(wildcard tsconfig*.json)
	@rm -rf build/src build/gen $@
	$(TSC) --noCheck -p tsconfig.build.json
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
	@chmod +x build/src/cli/{main,viewd,pbd,pbc}.js
	@mkdir -p build/bin && ln -sf ../src/cli/main.js build/bin/synod
	@for program in viewd pbd pbc; do ln -sf ../src/cli/$$program.js build/bin/$$program; done
	@touch $@

$(TESTS_BUILT): $(BUILT) $(shell find test/. bench/. -name fixtures -prune -o -type d -print -o -name '*.ts' -print)
	@rm -rf build/test build/bench $@
	$(TSC) -p tsconfig.test.json
	@touch $@

package: build ## pack the npm package into build/
	npm pack --silent --pack-destination build

# At a terminal the cluster gets a process group of its own (set -m): Ctrl-C would otherwise end make by the signal, and hide the
# exit code. Without a terminal it replaces the shell, so that a signal to make reaches it.
run: build ## run a cluster of three replicas on this machine
	@if [ -t 0 ]; then set -m; node build/src/cli/main.js dev $(ARGS); exit $$?; fi; \
	  exec node build/src/cli/main.js dev $(ARGS)

# Inlining by V8 costs short tests more processor time than it saves.
test: build-tests ## run the tests, long scenarios in a short form
	$(MOCHA_PARALLEL) --jobs $(TEST_JOBS) --node-option no-turbo-inlining $(TEST_FILES) $(if $(TEST),,$(call compiled,$(LONG_TESTS),--ignore ))

test-all: build-tests ## run all tests in full, and the scenarios of the Paxos labs on disks
	SYNOD_EXHAUSTIVE=1 $(MOCHA_PARALLEL) --jobs $(TEST_JOBS) $(TEST_FILES) $(call compiled,$(TIMED_TESTS) $(CLUSTER_TESTS),--ignore )
	SYNOD_EXHAUSTIVE=1 $(MOCHA_PARALLEL) --jobs 2 $(call compiled,$(CLUSTER_TESTS)) $(call compiled,$(TIMED_TESTS),--ignore )
	$(BIN)/mocha $(call compiled,$(TIMED_TESTS))
	SYNOD_ENGINE=omnipaxos $(MOCHA_PARALLEL) --jobs 2 build/test/scenarios/durability/{away,kill,power,restart}.test.js
	$(SCENARIOS) --runs 1 --suite paxos --disk real
	$(SCENARIOS) --runs 1 --suite kvpaxos --disk real --reads log

# The tests of test-linux have no network, so everything that they install is downloaded first.
build/linux/.downloaded: package-lock.json test/linux/deploy/requirements.txt test/interop/node/package-lock.json
	@mkdir -p $(@D)/package && cp package.json package-lock.json .npmrc $(@D)/package
	npm ci --silent --omit=dev --ignore-scripts --prefix $(@D)/package --cache $(CURDIR)/$(@D)/npm-cache
	cp -R test/interop/node $(@D)/ && npm ci --silent --prefix $(@D)/node
	GOBIN=$(CURDIR)/build/interop go install $(GRPCURL)
	python3 -m venv $(@D)/venv
	$(@D)/venv/bin/pip install --quiet --disable-pip-version-check -r test/linux/deploy/requirements.txt
	@touch $@

test-linux: build-tests build/linux/.downloaded ## fill disks, cut networks, run deploy/ and the commands of the docs; see docs/testing.md for what it needs
	$(MOCHA_ISOLATED) 'build/test/$(or $(TEST),linux/*).test.js'
	$(if $(TEST),,$(MOCHA_ISOLATED) --parallel --jobs 2 'build/test/linux/*/*.test.js')

test-page: build-tests ## test the web pages in a browser; needs chromium, or its path in CHROMIUM=
	$(BIN)/mocha 'build/test/page/*.test.js'

# Each command does nothing if the pinned version is there already.
interop: build-tests ## call clusters from other languages and by etcdctl, and test the gRPC server; needs Go, Python 3, Maven, curl and etcdctl 3.4
	@mkdir -p build/interop
	cd test/interop/go && go build -o $(CURDIR)/build/interop/client .
	cd test/interop/etcd && go build -o $(CURDIR)/build/interop/etcd/client . && \
	  go build -o $(CURDIR)/build/interop/etcd/etcdctl go.etcd.io/etcd/etcdctl/v3
	cp -R test/interop/node build/interop/ && npm ci --silent --prefix build/interop/node
	mvn --quiet --file test/interop/java dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/build/interop/java/lib
	javac -cp 'build/interop/java/lib/*' -d build/interop/java/classes test/interop/java/src/*.java
	GOBIN=$(CURDIR)/build/interop go install $(GRPCURL)
	GOBIN=$(CURDIR)/build/interop go install github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible
	GOBIN=$(CURDIR)/build/interop/grpc go install google.golang.org/grpc/interop/client@v1.85.0
	python3 -m venv build/interop/venv
	build/interop/venv/bin/pip install --quiet --disable-pip-version-check -r test/interop/python/requirements.txt
	$(BIN)/mocha 'build/test/interop/*.test.js'

scenarios: build-tests ## run the lab scenarios again and again; continues an interrupted series
	$(SCENARIOS) --runs "$(RUNS)" --suite "$(SUITE)" --jobs "$(JOBS)" --disk "$(DISK)" --reads "$(READS)" --engine "$(ENGINE)"

sim: build ## simulate clusters under random faults
	node build/src/cli/main.js sim $(SIM_FLAGS) --seeds "$(SEEDS)" --from "$(FROM)"

sim-long: build ## simulate 20,000 seeds in parts; continues where it was interrupted
	@mkdir -p build/sim
	node build/src/cli/main.js sim $(SIM_FLAGS) --seeds "$(if $(filter file,$(origin SEEDS)),20000,$(SEEDS))" \
	  --from "$(FROM)" --record build/sim/parts.jsonl

mutants: build-tests ## break one rule after the other, and check that the simulator notices
	node build/test/mutants/run.js $(ARGS)

fuzz: build-tests ## send random messages to all services of a cluster; SEED=, COUNT=, ENGINE= or ARGS=--help
	node build/test/fuzz/run.js $(FUZZ_FLAGS) $(ARGS)

bench: build-tests ## compare the speed of Synod and etcd; ARGS=--quick for a short run, ARGS=--help for the parts
	node build/bench/versus-etcd.js $(ARGS)

typecheck: $(INSTALLED) ## check the types
	for project in . src/page/browser src/diagram/browser; do $(TSC) --noEmit -p $$project; done

lint: typecheck ## check types, style, layers and the compatibility of proto/
	$(BIN)/buf lint
	$(BIN)/buf format --diff --exit-code --path proto/synod
	@rm -rf build/gen-fresh && $(BIN)/buf generate -o build/gen-fresh && \
	  $(BIN)/buf generate --template buf.gen.etcd.yaml -o build/gen-fresh
	@diff -r gen build/gen-fresh/gen || { echo 'gen/ differs from what proto/ generates: run make gen and commit it' >&2; exit 1; }
	for old in test/fixtures/*/descriptors.binpb; do $(BIN)/buf breaking --against "$$old"; done
	$(BIN)/depcruise src test bench --config .dependency-cruiser.js --output-type err
	$(BIN)/eslint .
	$(BIN)/prettier --check --log-level warn .

format: $(INSTALLED) ## format all files
	$(BIN)/buf format --write --path proto/synod
	$(BIN)/prettier --write --log-level warn .

gen: $(INSTALLED) ## generate gen/ from proto/
	$(BIN)/buf generate
	$(BIN)/buf generate --template buf.gen.etcd.yaml

clean: ## remove build/
	rm -rf build
