/**
 * The parts of `make test-all`. Each must end within 35 minutes on two cores. An entry is the beginning of a path below test/, and a file
 * belongs to the first part that matches it.
 */
export const parts = {
  // The files of storage, and the two longest of processes/, run here, where there is time for them.
  shards: `scenarios/shards/ api/shards/ state/shards/ sim/shards sim/group- sim/balancing cli/shards processes/group-
    processes/dev-groups processes/large-backups processes/long-keys compatibility/ backup/ storage/`,
  labs: 'scenarios/ sim/ contract/ engines/',
  processes: 'processes/',
  system: 'linux/ page/',
  // These run against each version of etcd.
  moves: 'differential/fence-holes- differential/way-back- differential/gaps. differential/moves/',
  etcd: 'differential/',
  units: `api/ bench/ bootstrap/ check/ cli/ client/ conformance/ etcd-data/ examples/ fuzz/ gateway/ grpc-server/ interop/ mutants/ nodejs/
    replica/ replicated-log/ rpc/ runtime/ scripts/ server/ state/ status/ stress/ tls/ trail/ clients-page. package. tidy.`,
};

/** `make apps`, `make deploy-test`, `make test-machines`, `make compat` and `make test-bench` run these. */
export const ownTargets = 'apps/ deploy/ machines/ compatibility/releases/ bench/all-rows.soak.test.';
