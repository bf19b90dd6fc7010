import { ShardServiceService as service, type BalanceResponse } from '../../../gen/synod/shard/v1/shard.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import type { ExitCode } from '../errors.js';
import { counted } from '../format.js';
import { joinLines } from '../layout.js';
import { callAnyReplica } from '../member/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import { call, keyText } from './calls.js';
import { silenceText } from './silence.js';

/** Returns undefined without the role `root`, and while group 1 has no leader. */
export async function balanceIfPermitted(
  flags: ClientFlags,
  terminal: Terminal,
): Promise<BalanceResponse | undefined> {
  const response = await callAnyReplica(service.balance, {}, flags, terminal);
  return response instanceof CallError ? undefined : response;
}

const problemLines = ({ silentGroups, loads }: BalanceResponse): string[] => [
  ...silentGroups.map(silenceText),
  ...loads
    .filter(({ isHot }) => isHot)
    .map(
      ({ start }) => `the shard at ${keyText(start)} exceeds a group's share, and its load is in one unit`,
    ),
];

export interface GroupNotes {
  readonly heading: string;
  /** Whole sentences. */
  readonly warnings: readonly string[];
}

/** What `synod status` adds in a cluster of several groups. */
export async function groupNotes(flags: ClientFlags, terminal: Terminal): Promise<GroupNotes | undefined> {
  const located = await callAnyReplica(service.locate, { key: Buffer.alloc(0) }, flags, terminal);
  if (located instanceof CallError || located?.map === undefined || located.map.groups.length < 2)
    return undefined;
  const { groups, shards } = located.map;
  const own = shards.filter(({ group }) => group === located.group).length;
  const balance = await callAnyReplica(service.balance, {}, flags, terminal);
  const problems = balance instanceof CallError ? [] : balance ? problemLines(balance) : [silenceText(1)];
  return {
    heading: `This is group ${located.group} of ${groups.length}, with ${own} of ${counted(shards.length, 'shard')}:`,
    warnings: problems.map((line) => `Warning: ${line}.`),
  };
}

/** @throws CommandFailure */
export async function balanceCommand(
  action: 'on' | 'off' | 'plan',
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const balance = await call(
    service.balance,
    action === 'plan' ? {} : { isOn: action === 'on' },
    flags,
    terminal,
  );
  const { isOn, splits, merges, moves } = balance;
  const steps = [
    ...splits.map((key) => `split at ${keyText(key)}`),
    ...merges.map((key) => `merge at ${keyText(key)}`),
    ...moves.map(({ start, target }) => `move the shard at ${keyText(start)} to group ${target}`),
  ];
  const plan =
    action === 'plan'
      ? [...(steps.length > 0 ? steps : ['nothing to do now']), ...problemLines(balance)]
      : [];
  return printResult(
    terminal,
    flags,
    {
      isOn,
      splits: splits.map(String),
      merges: merges.map(String),
      moves: moves.map(({ start, target }) => ({ start: start.toString(), target })),
    },
    joinLines([`the balancer is ${isOn ? 'on' : 'off'}`, ...plan]),
  );
}
