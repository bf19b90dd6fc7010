import { decodeCommand } from './codec/command.js';
import { withoutIssuer } from './codec/issuer.js';
import { bytesWriteOf, decodeBytesWrite, utf8Of, type BytesWrite } from './codec/write-decoder.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Transaction } from './mvcc/transaction.js';

type Access = readonly [key: string, needsValue: boolean];

const accessOf = ({ kind, key }: BytesWrite): Access => [key.text, kind !== 'put'];

function* accessesOfTransaction({ compares, success, failure }: Transaction): Generator<Access> {
  for (const { range, target } of compares) yield [range.key, target === 'value'];
  for (const operation of [...success, ...failure]) {
    if (operation.kind === 'transaction') yield* accessesOfTransaction(operation.transaction);
    else if (operation.kind === 'put')
      yield [operation.key, operation.value === undefined || operation.keepsLease];
    else yield [operation.range.key, false];
  }
}

function* accessesOf(issued: Uint8Array): Generator<Access> {
  const bytes = withoutIssuer(issued);
  const write = decodeBytesWrite(bytes);
  if (write !== undefined) {
    yield accessOf(write);
    return;
  }
  const command = decodeCommand(bytes);
  if (command.kind === 'get') yield [utf8Of(command.key).text, true];
  else if (command.kind === 'write') yield accessOf(bytesWriteOf(command.operation));
  else if (command.kind === 'store-write' && command.operation.kind === 'transaction')
    yield* accessesOfTransaction(command.operation.transaction);
}

/**
 * Loads the keys that the commands of a slot name, on another thread. Returns undefined if applying them is unlikely to wait for the
 * disk. The further keys of ranges and leases are read in short slices instead.
 */
export function prefetchSlot(
  store: VersionedStore | undefined,
  commands: readonly Uint8Array[],
): Promise<unknown> | undefined {
  if (store?.reader.isCold !== true) return undefined;
  const loads = commands
    .flatMap((command) => [...accessesOf(command)])
    .flatMap(([key, needsValue]) => store.prefetch(key, needsValue) ?? []);
  return loads.length === 0 ? undefined : Promise.all(loads);
}
