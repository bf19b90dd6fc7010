# The parts of `make test-all`. Each must end within 35 minutes on two cores. An entry is the beginning of a path below test/, and a
# file belongs to the first part that matches it.
PARTS := shards labs processes system etcd units

# The files of storage, and the two longest of processes/, run here, where there is time for them.
part_shards := scenarios/shards/ api/shards/ state/shards/ sim/shards sim/group- sim/balancing cli/shards processes/group- \
  processes/dev-groups processes/large-backups processes/long-keys compatibility/ backup/ storage/
part_labs := scenarios/ sim/ contract/ engines/
part_processes := processes/
part_system := linux/ page/
part_etcd := differential/
part_units := api/ bench/ check/ cli/ client/ conformance/ etcd-data/ examples/ fuzz/ gateway/ grpc-server/ interop/ mutants/ nodejs/ replica/ \
  replicated-log/ rpc/ runtime/ server/ state/ status/ stress/ tls/ clients-page. package. selection. tidy.

# `make apps`, `make deploy-test`, `make compat` and `make test-bench` run these.
OWN_TARGETS := test/apps/% test/deploy/% test/compatibility/releases/% test/bench/all-rows.soak.test.%

patterns_of = $(foreach part,$(1),$(part_$(part):%=test/%%))
parts_before = $(shell echo ' $(PARTS)' | sed 's/ $(1).*//')
FILES_OF_PARTS = $(filter-out $(OWN_TARGETS),$(call sources_in,.))
FILES_WITHOUT_PART = $(filter-out $(call patterns_of,$(PARTS)),$(FILES_OF_PARTS))
files_of = $(filter-out $(call patterns_of,$(call parts_before,$(1))),$(filter $(call patterns_of,$(1)),$(FILES_OF_PARTS)))
