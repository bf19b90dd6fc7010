import { Command, InvalidArgumentError, Option } from 'commander';
import { fileURLToPath } from 'node:url';
import { loadsOf, oneKeyLoads, parts, type Load, type Part } from './plan.js';
import { systemNames, type SystemName } from './systems/select.js';
import { defaultKeys, freshLoads, workloads, type Workload } from './workloads.js';

export interface Options {
  readonly systems: readonly SystemName[];
  readonly loads: readonly Load[];
  readonly withPause: boolean;
  readonly rounds: number;
  readonly seconds: number;
  /** See `isHeavyWrite`. */
  readonly heavyWriteSeconds: number;
  /** In seconds since the start of the process. */
  readonly timeLimit?: number;
  readonly checkout: string;
  readonly baseline?: string;
  readonly dataDir: string;
  readonly skipMissing: boolean;
  readonly json?: string;
  readonly from?: string;
  readonly page?: string;
}

/** The flags as given. The defaults of the optional ones depend on `quick` and `summary`. */
type Flags = Omit<Options, 'systems' | 'loads' | 'withPause' | 'seconds' | 'heavyWriteSeconds'> & {
  readonly quick: boolean;
  readonly summary: boolean;
  readonly keys: number;
  readonly systems?: readonly SystemName[];
  readonly parts?: readonly Part[];
  readonly operations?: readonly Workload[];
  readonly inFlight?: readonly number[];
  readonly seconds?: number;
};

const listOf =
  <Item extends string>(allowed: readonly Item[]) =>
  (text: string): readonly Item[] =>
    text.split(',').map((name) => {
      const item = allowed.find((each) => each === name);
      if (item === undefined) throw new InvalidArgumentError(`Expected a list of ${allowed.join(', ')}`);
      return item;
    });

function parseCount(text: string): number {
  if (!/^[1-9]\d{0,7}$/.test(text)) throw new InvalidArgumentError('Expected a positive integer');
  return Number(text);
}

const ownCheckout = fileURLToPath(new URL('../..', import.meta.url));
/** On a disk, which /tmp need not be. */
const ownBuild = fileURLToPath(new URL('.', import.meta.url));

const help = `
Parts:
  fresh     keys, lists, watches and leases from etcd's Go client, on new clusters without a warm-up
  leader    one key, with all requests sent to the leader
  overload  one key, with 10,240 requests in flight
  spread    one key, with the requests spread over all servers
  values    one key, with values of 16 bytes and 16 KiB
  clerks    1,000 keys from Synod's client library
  pause     the time without responses after kill -9 of the leader

Systems:
  omnipaxos, paxos  Synod with that engine, through KVService
  omnipaxos-tls     the same with TLS for clients and peers
  omnipaxos-etcd    Synod through the etcd API
  etcd-debian       the etcd in PATH
  etcd-current      the etcd that bench/etcd/go.mod pins
  grpc-js           a grpc-js server that responds immediately

Only systems with the etcd API run the part fresh and the operation txn.

Examples:
  make bench ARGS=--quick
  make bench ARGS='--summary --page docs'
  make bench ARGS='--systems omnipaxos-etcd,etcd-current --parts fresh --keys 100000'
  make bench ARGS='--baseline ../earlier --systems omnipaxos,omnipaxos-etcd --parts leader'`;

function selectLoads(flags: Flags): Pick<Options, 'loads' | 'withPause'> {
  const { quick, summary, keys, inFlight } = flags;
  const selected = flags.operations ?? workloads;
  if (summary && flags.parts === undefined && inFlight === undefined)
    return {
      loads: [
        ...freshLoads(keys, selected),
        ...oneKeyLoads.filter(({ operation }) => selected.includes(operation)),
      ],
      withPause: true,
    };
  const selectedParts: readonly Part[] = flags.parts ?? (quick || summary ? ['fresh', 'leader'] : parts);
  const loads = loadsOf({
    parts: selectedParts,
    operations: selected,
    keys,
    inFlight: inFlight ?? (quick ? [1, 64, 256, 1024] : [1, 16, 64, 256, 1024]),
  });
  return { loads, withPause: selectedParts.includes('pause') };
}

/** Exits the process on a usage error. */
export function parseOptions(commandArguments: readonly string[]): Options {
  const flags = new Command('versus-etcd')
    .description('Measures Synod and etcd in turn under the same loads, on this machine and one disk.')
    .option('--quick', 'run only the parts fresh and leader, with fewer and shorter loads', false)
    .option('--summary', 'run only the loads and systems of docs/performance.md', false)
    .option('--systems <list>', 'systems to measure (default: all)', listOf(systemNames))
    .option('--parts <list>', 'parts to run (default: all)', listOf(parts))
    .option('--operations <list>', `any of ${workloads.join(', ')} (default: all)`, listOf(workloads))
    .option('--in-flight <list>', 'numbers of concurrent requests in the part leader', (text) =>
      text.split(',').map(parseCount),
    )
    .option(
      '--keys <count>',
      'number of keys in the part fresh, which also scales its watchers and leases',
      parseCount,
      defaultKeys,
    )
    .option('--rounds <count>', 'number of times each load is measured on each system', parseCount, 3)
    .option(
      '--seconds <count>',
      'duration of each load (default: 3, or 2 with --quick or --summary; 8 for many writes of one key at the leader, except with --quick)',
      parseCount,
    )
    .option(
      '--time-limit <seconds>',
      'skip further rounds if they would not complete within this time',
      parseCount,
    )
    .addOption(
      new Option('--checkout <dir>', 'built checkout of Synod to measure').default(ownCheckout, 'this one'),
    )
    .option('--baseline <dir>', 'another built checkout to measure in the same run')
    .addOption(
      new Option('--data-dir <dir>', 'parent of the data directories').default(ownBuild, 'build/bench'),
    )
    .option('--skip-missing', 'skip systems and parts that need etcd or Go if it is not installed', false)
    .option('--json <file>', 'write the results to this file')
    .option('--from <file>', 'report the results in this file instead of measuring')
    .option('--page <dir>', 'update performance.md, .svg and .json in this directory')
    .addHelpText('after', help)
    .parse(commandArguments, { from: 'user' })
    .opts<Flags>();
  return {
    ...flags,
    ...selectLoads(flags),
    systems: flags.systems ?? (flags.summary ? ['omnipaxos-etcd', 'etcd-current'] : systemNames),
    seconds: flags.seconds ?? (flags.quick || flags.summary ? 2 : 3),
    heavyWriteSeconds: flags.seconds ?? (flags.quick ? 2 : 8),
  };
}
