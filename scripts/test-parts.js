/**
 * The parts of `make test-all`. Each must end within 35 minutes on two cores. An entry is the beginning of a path below test/, and a file
 * belongs to the first part that matches it.
 */
export const parts = {
  // The files of storage, and the two longest of system/processes/, run here, where there is time for them.
  shards: `correctness/scenarios/shards/ api/shards/ state/shards/ sim/shards sim/group- sim/balancing cli/shards system/processes/group-
    system/processes/dev-groups system/processes/large-backups system/processes/long-keys external/compatibility/ backup/ storage/`,
  labs: 'correctness/scenarios/ sim/ correctness/contract/ engines/',
  processes: 'system/processes/',
  system: 'system/linux/ page/',
  // These run against each version of etcd.
  moves:
    'external/differential/fence-holes- external/differential/way-back- external/differential/gaps. external/differential/moves/',
  etcd: 'external/differential/',
  units: `api/ tooling/bench/ bootstrap/ check/ cli/ client/ external/conformance/ etcd-data/ tooling/examples/ system/fuzz/ gateway/ grpc-server/ external/interop/ correctness/mutants/ nodejs/
    replica/ replicated-log/ rpc/ runtime/ tooling/scripts/ server/ state/ status/ system/stress/ tls/ trail/ package. tidy.`,
};

/** `make apps`, `make deploy-test`, `make test-machines`, `make compat` and `make test-bench` run these. */
export const ownTargets =
  'external/apps/ system/deploy/ system/machines/ external/compatibility/releases/ tooling/bench/all-rows.soak.test.';
