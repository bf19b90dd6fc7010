import type { MethodDefinition } from '@grpc/grpc-js';
import {
  UsageServiceService as service,
  type KeyRates,
  type KeySpace,
  type PrefixSpace,
  type Rates,
  type SpaceRequest,
} from '../../../gen/synod/usage/v1/usage.js';
import { CallError } from '../../rpc/call-error.js';
import { isUtf8 } from 'node:buffer';
import { printable } from '../../runtime/printable.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { callAnyReplica, refusedByCluster } from '../member/calls.js';
import { keyFields, keyText, refused } from '../shards/calls.js';
import { silenceText } from '../shards/silence.js';
import { watchStatus, type Frame } from '../status/watch.js';
import { printResult, type Terminal } from '../terminal.js';

interface UsageFlags extends ClientFlags {
  readonly depth?: number;
  readonly limit: number;
  readonly count?: number;
}

/** @throws CommandFailure */
async function call<Response>(
  method: MethodDefinition<SpaceRequest, Response>,
  prefix: string,
  flags: UsageFlags,
  terminal: Terminal,
): Promise<Response> {
  const unsupported = refused('this command needs a voting engine, and replicas of this release');
  if (flags.viewService !== undefined) throw unsupported;
  const request = { prefix: Buffer.from(prefix), depth: flags.depth ?? 0, limit: flags.limit };
  const response = await callAnyReplica(method, request, flags, terminal);
  if (response instanceof CallError)
    throw response.code === 'UNIMPLEMENTED' ? unsupported : refusedByCluster(response);
  if (response !== undefined) return response;
  throw new CommandFailure({
    kind: 'timed-out',
    message: `no response from ${flags.endpoints.join(', ')}; see \`synod status\``,
  });
}

const prefixField = (prefix: Buffer): object => ({
  prefix: prefix.toString(),
  ...(!isUtf8(prefix) && { prefixBase64: prefix.toString('base64') }),
});

/** The name comes last, so that a long one does not move the figures. */
function table(heading: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const all = [heading, ...rows];
  const widthOf = (column: number): number => Math.max(...all.map((row) => row[column]?.length ?? 0));
  return alignColumns(
    all.map((row) =>
      row.map((cell, column) => (column === row.length - 1 ? cell : cell.padStart(widthOf(column)))),
    ),
  );
}

const noSpace: PrefixSpace = { prefix: Buffer.alloc(0), keys: 0, bytes: 0, historyBytes: 0 };

const dominantText = (key: Buffer): string => `  of which key ${keyText(key)}`;

/** The only key of a folder hides among no others, and its line would repeat the figures. */
function largeKeyOf({ dominantKey, keys, bytes, historyBytes }: PrefixSpace): KeySpace | undefined {
  const isAlone = keys === 1 && dominantKey?.bytes === bytes && dominantKey.historyBytes === historyBytes;
  return isAlone ? undefined : dominantKey;
}

export async function duCommand(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<ExitCode> {
  const { prefixes, total = noSpace, silentGroups } = await call(service.space, prefix, flags, terminal);
  const figures = ({ keys, bytes, historyBytes }: PrefixSpace): object => ({ keys, bytes, historyBytes });
  const row = ({ keys, bytes, historyBytes }: PrefixSpace, name: string): string[] => [
    ...[`${keys}`, formatSize(bytes), formatSize(historyBytes), name],
  ];
  const rowsOf = (one: PrefixSpace): string[][] => {
    const own = row(one, keyText(one.prefix));
    const large = largeKeyOf(one);
    if (large === undefined) return [own];
    return [own, ['', formatSize(large.bytes), formatSize(large.historyBytes), dominantText(large.key)]];
  };
  const jsonOf = (one: PrefixSpace): object => {
    const large = largeKeyOf(one);
    const dominantKey = large && { ...large, ...keyFields(large.key) };
    return { ...prefixField(one.prefix), ...figures(one), dominantKey };
  };
  const isCut =
    prefixes.reduce((sum, { bytes, historyBytes }) => sum + bytes + historyBytes, 0) <
    total.bytes + total.historyBytes;
  const rows = [...prefixes.flatMap(rowsOf), row(total, isCut ? 'total, with smaller prefixes' : 'total')];
  if (!flags.json)
    for (const group of silentGroups)
      terminal.note(`warning: keys are missing, because ${silenceText(group)}`);
  return printResult(
    terminal,
    flags,
    {
      prefixes: prefixes.map(jsonOf),
      total: figures(total),
      silentGroups,
    },
    joinLines(table(['KEYS', 'BYTES', 'HISTORY', 'PREFIX'], rows)),
  );
}

const noRates: Rates = { name: Buffer.alloc(0), reads: 0, writes: 0, bytes: 0 };

/** A list of a folder counts for the name of the folder, which is no key. */
const busyKeyOf = ({ name, dominantKey }: Rates): KeyRates | undefined =>
  dominantKey?.key.equals(name) ? undefined : dominantKey;

async function trafficFrame(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<Frame> {
  const {
    prefixes,
    clients,
    total = noRates,
    silentReplicas,
  } = await call(service.traffic, prefix, flags, terminal);
  const figures = ({
    reads,
    writes,
    bytes,
  }: Rates | KeyRates): Record<`${'reads' | 'writes' | 'bytes'}PerSecond`, number> => ({
    readsPerSecond: Math.round(reads),
    writesPerSecond: Math.round(writes),
    bytesPerSecond: Math.round(bytes),
  });
  const row = (rates: Rates | KeyRates, name: string): string[] => {
    const { readsPerSecond, writesPerSecond, bytesPerSecond } = figures(rates);
    return [`${readsPerSecond}`, `${writesPerSecond}`, formatSize(bytesPerSecond), name];
  };
  const rowsOf = (one: Rates): string[][] => {
    const own = row(one, keyText(one.name));
    const busy = busyKeyOf(one);
    return busy === undefined ? [own] : [own, row(busy, dominantText(busy.key))];
  };
  const jsonOf = (one: Rates): object => {
    const busy = busyKeyOf(one);
    const dominantKey = busy && { ...keyFields(busy.key), ...figures(busy) };
    return { ...prefixField(one.name), ...figures(one), dominantKey };
  };
  const heading = ['READS/S', 'WRITES/S', 'BYTES/S'];
  const lines = [
    ...table([...heading, 'PREFIX'], [...prefixes.flatMap(rowsOf), row(total, 'total')]),
    '',
    ...table(
      [...heading, 'CLIENT'],
      clients.map((one) => row(one, printable(one.name.toString()))),
    ),
    ...silentReplicas.map((address) => `The requests at ${printable(address)} are missing.`),
  ];
  const json = {
    prefixes: prefixes.map(jsonOf),
    clients: clients.map((one) => ({ client: one.name.toString(), ...figures(one) })),
    total: figures(total),
    silentReplicas,
  };
  return { json, lines, situation: lines.join() };
}

export async function topCommand(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<ExitCode> {
  const next = (): Promise<Frame> => trafficFrame(prefix, flags, terminal);
  // Each sample takes a second by itself.
  await watchStatus(next, flags.json === true, terminal, { intervalMs: 0, count: flags.count }).catch(
    (error: unknown) => {
      if (!terminal.interrupted.aborted) throw error;
    },
  );
  return exitCodes.done;
}
