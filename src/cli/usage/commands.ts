import {
  UsageServiceService as service,
  type HeldBack,
  type KeyRates,
  type KeySpace,
  type PrefixSpace,
  type Rates,
  type SpaceRequest,
} from '../../../gen/synod/usage/v1/usage.js';
import { printable } from '../../runtime/printable.js';
import { describeCause } from '../../status/held-back.js';
import type { ClientFlags } from '../client.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { joinLines } from '../layout.js';
import { quotaJson, quotaSection } from '../quota/output.js';
import { reportSilence } from '../shards/all-groups.js';
import { keyFields, keyText } from '../shards/calls.js';
import { watchStatus, type Frame } from '../status/watch.js';
import { printResult, type Terminal } from '../terminal.js';
import { call } from './call.js';
import { prefixField, table } from './output.js';

interface UsageFlags extends ClientFlags {
  readonly depth?: number;
  readonly limit: number;
  readonly count?: number;
}

const requestOf = (prefix: string, { depth = 0, limit }: UsageFlags): SpaceRequest => ({
  prefix: Buffer.from(prefix),
  depth,
  limit,
});

const noSpace: PrefixSpace = { prefix: Buffer.alloc(0), keys: 0, bytes: 0, historyBytes: 0 };

const dominantText = (key: Buffer): string => `  of which key ${keyText(key)}`;

/** The only key of a folder hides among no others, and its line would repeat the figures. */
function largeKeyOf({ dominantKey, keys, bytes, historyBytes }: PrefixSpace): KeySpace | undefined {
  const isAlone = keys === 1 && dominantKey?.bytes === bytes && dominantKey.historyBytes === historyBytes;
  return isAlone ? undefined : dominantKey;
}

export async function duCommand(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<ExitCode> {
  const {
    prefixes,
    total = noSpace,
    silentGroups,
    quotas,
  } = await call(service.space, requestOf(prefix, flags), flags, terminal);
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
  const exitCode = reportSilence(silentGroups, 'keys are missing', flags, terminal);
  printResult(
    terminal,
    flags,
    {
      prefixes: prefixes.map(jsonOf),
      total: figures(total),
      silentGroups,
      ...(quotas.length > 0 && { quotas: quotas.map(quotaJson) }),
    },
    joinLines([
      ...table(['KEYS', 'BYTES', 'HISTORY', 'PREFIX'], rows),
      ...quotaSection(quotas, silentGroups.length === 0),
    ]),
  );
  return exitCode;
}

const noRates: Rates = { name: Buffer.alloc(0), reads: 0, writes: 0, bytes: 0 };

/** A list of a folder counts for the name of the folder, which is no key. */
const busyKeyOf = ({ name, dominantKey }: Rates): KeyRates | undefined =>
  dominantKey?.key.equals(name) ? undefined : dominantKey;

function heldBackSection(heldBack: readonly HeldBack[]): string[] {
  const rows = heldBack.map(({ requests, client, cause, prefix }) => {
    const text = printable(`${client}, ${describeCause(cause)}`);
    return [`${requests}`, prefix.length === 0 ? text : `${text} ${keyText(prefix)}`];
  });
  return rows.length === 0 ? [] : ['', ...table(['REQUESTS', 'HELD BACK'], rows)];
}

async function trafficFrame(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<Frame> {
  const {
    prefixes,
    clients,
    total = noRates,
    silentReplicas,
    quotas,
    heldBack,
  } = await call(service.traffic, requestOf(prefix, flags), flags, terminal);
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
    ...quotaSection(quotas, silentReplicas.length === 0),
    ...heldBackSection(heldBack),
    ...silentReplicas.map((address) => `The requests at ${printable(address)} are missing.`),
  ];
  const json = {
    prefixes: prefixes.map(jsonOf),
    clients: clients.map((one) => ({ client: one.name.toString(), ...figures(one) })),
    total: figures(total),
    silentReplicas,
    ...(quotas.length > 0 && { quotas: quotas.map(quotaJson) }),
    ...(heldBack.length > 0 && { heldBack: heldBack.map((one) => ({ ...one, ...prefixField(one.prefix) })) }),
  };
  return { json, lines, situation: lines.join() };
}

export async function topCommand(prefix: string, flags: UsageFlags, terminal: Terminal): Promise<ExitCode> {
  const next = (): Promise<Frame> => trafficFrame(prefix, flags, terminal);
  // Each sample takes a second by itself.
  await watchStatus(next, flags.json === true, terminal, { intervalMs: 0, count: flags.count });
  return exitCodes.done;
}
