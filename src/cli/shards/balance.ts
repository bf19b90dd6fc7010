import { ShardServiceService as service, type BalanceResponse } from '../../../gen/synod/shard/v1/shard.js';
import { CallError } from '../../rpc/call-error.js';
import { silenceText } from '../../status/groups.js';
import type { ClientFlags } from '../client.js';
import type { ExitCode } from '../errors.js';
import { joinLines } from '../layout.js';
import { callAnyReplica } from '../member/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import { call, keyText } from './calls.js';

/** Returns undefined without the role `root`, and while group 1 has no leader. */
export async function balanceIfPermitted(
  flags: ClientFlags,
  terminal: Terminal,
): Promise<BalanceResponse | undefined> {
  const response = await callAnyReplica(service.balance, {}, flags, terminal);
  return response instanceof CallError ? undefined : response;
}

export const hotLines = ({ loads }: BalanceResponse): string[] =>
  loads
    .filter(({ isHot }) => isHot)
    .map(
      ({ start }) => `the shard at ${keyText(start)} exceeds a group's share, and its load is in one unit`,
    );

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
      ? [
          ...(steps.length > 0 ? steps : ['nothing to do now']),
          ...balance.silentGroups.map(silenceText),
          ...hotLines(balance),
        ]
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
