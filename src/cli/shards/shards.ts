import { ShardServiceService as service, type Shard } from '../../../gen/synod/shard/v1/shard.js';
import { printable } from '../../runtime/printable.js';
import type { ClientFlags } from '../client.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import { checkPrefix, type EmptyPrefixFlags } from '../flags.js';
import { formatSize } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';
import { balanceIfPermitted } from './balance.js';
import { call, keyText, queryMap, refused } from './calls.js';
import { atRest, stayText, untilSpread, type WaitFlags } from './waiting.js';

// All commands throw `CommandFailure`.

function stateText({ group, target, isMoving, isPinned, problem }: Shard): string {
  if (group !== target) return `${isMoving ? 'moving' : 'waiting to move'} to group ${target}`;
  if (isMoving) return 'deleting the other copy';
  return isPinned ? 'pinned' : problem && `not moved: ${printable(problem)}`;
}

export async function listCommand(
  flags: ClientFlags & { readonly mapVersion?: number },
  terminal: Terminal,
): Promise<ExitCode> {
  const { version, shards } = await call(service.query, { version: flags.mapVersion }, flags, terminal);
  const balance = flags.mapVersion === undefined ? await balanceIfPermitted(flags, terminal) : undefined;
  const loads = new Map(balance?.loads.map(({ start, ...load }) => [start.toString('base64'), load]));
  const rows = shards.map((shard) => {
    const load = loads.get(shard.start.toString('base64'));
    const figures = load
      ? [`${load.keys}`, formatSize(load.bytes), load.requestsPerSecond.toFixed(0)]
      : ['-', '-', '-'];
    const progress =
      shard.group !== shard.target && load?.copiedBytes ? `, ${formatSize(load.copiedBytes)} copied` : '';
    return [keyText(shard.start), `${shard.group}`, ...figures, stateText(shard) + progress];
  });
  const listed = shards.map(({ start, ...rest }) => ({
    start: start.toString(),
    startBase64: start.toString('base64'),
    ...rest,
    ...loads.get(start.toString('base64')),
  }));
  return printResult(
    terminal,
    flags,
    { version, shards: listed },
    joinLines([
      ...alignColumns([['FROM', 'GROUP', 'KEYS', 'SIZE', 'REQUESTS/S', 'STATE'], ...rows]),
      `map version ${version}`,
    ]),
  );
}

export async function rulesCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const { rules } = await queryMap(flags, terminal);
  const rows = rules.map(({ prefix, depth }) => [
    keyText(prefix),
    depth === 0 ? 'each key' : `depth ${depth}`,
  ]);
  const lines =
    rows.length > 0
      ? alignColumns([['PREFIX', 'UNIT'], ...rows])
      : ['no rules: all keys are one unit in group 1'];
  return printResult(
    terminal,
    flags,
    { rules: rules.map(({ prefix, depth }) => ({ prefix: prefix.toString(), depth })) },
    joinLines(lines),
  );
}

export async function whereCommand(key: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const { shards } = await queryMap(flags, terminal);
  const group = shards.findLast(({ start }) => start.compare(Buffer.from(key)) <= 0)?.group ?? 1;
  return printResult(terminal, flags, { group }, `${group}\n`);
}

export async function allowCommand(
  prefix: string,
  flags: ClientFlags & EmptyPrefixFlags & { readonly depth?: number; readonly eachKey?: boolean },
  terminal: Terminal,
): Promise<ExitCode> {
  checkPrefix(prefix, flags);
  const { depth = 0, eachKey } = flags;
  if (depth === 0 && !eachKey) throw wrongUsage('define the units with --depth or --each-key');
  await call(service.allow, { prefix: Buffer.from(prefix), depth }, flags, terminal);
  if (eachKey && !flags.json)
    terminal.note(
      'note: writes to different keys can get revisions in the opposite order; for Kubernetes, use --depth 1',
    );
  return printResult(terminal, flags, { prefix, depth });
}

export async function splitCommand(
  keys: readonly string[],
  flags: WaitFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  await call(service.split, { keys: keys.map((key) => Buffer.from(key)) }, flags, terminal);
  await untilSpread(flags, terminal);
  return printResult(terminal, flags, { keys });
}

async function moveTo(prefix: Buffer, group: number, flags: WaitFlags, terminal: Terminal): Promise<void> {
  await call(service.move, { prefix, action: { $case: 'group', value: group } }, flags, terminal);
  const shards = await atRest(
    ({ start }) => start.subarray(0, prefix.length).equals(prefix),
    flags,
    terminal,
  );
  const left = shards.find((shard) => shard.group !== group);
  if (left !== undefined) throw refused(stayText(left));
}

export async function moveCommand(
  prefix: string,
  group: number | undefined,
  flags: WaitFlags & EmptyPrefixFlags & { readonly unpin?: boolean; readonly cancel?: boolean },
  terminal: Terminal,
): Promise<ExitCode> {
  checkPrefix(prefix, flags);
  const { unpin = false, cancel = false } = flags;
  if ((group !== undefined) === (unpin || cancel))
    throw wrongUsage('specify one of a group, --unpin and --cancel');
  if (group !== undefined) await moveTo(Buffer.from(prefix), group, flags, terminal);
  else
    await call(
      service.move,
      { prefix: Buffer.from(prefix), action: { $case: unpin ? 'unpin' : 'cancel', value: true } },
      flags,
      terminal,
    );
  if (unpin) await untilSpread(flags, terminal);
  const keys = `the keys with the prefix ${keyText(Buffer.from(prefix))}`;
  const place = flags.wait === false ? 'are moving to' : 'are in';
  const outcome =
    group === undefined ? (unpin ? 'are unpinned' : 'stay where they are') : `${place} group ${group}`;
  return printResult(terminal, flags, { prefix, group: group ?? null }, `${keys} ${outcome}\n`);
}

export async function gatherCommand(
  text: string,
  flags: ClientFlags & EmptyPrefixFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  checkPrefix(text, flags);
  const prefix = Buffer.from(text);
  // Without the rule, the second call fails, and nothing may have moved.
  if ((await queryMap(flags, terminal)).rules.some((rule) => rule.prefix.equals(prefix)))
    await moveTo(prefix, 1, flags, terminal);
  await call(service.disallow, { prefix }, flags, terminal);
  return printResult(
    terminal,
    flags,
    { prefix: text },
    `the keys with the prefix ${keyText(prefix)} are in group 1, without a rule\n`,
  );
}
