import { Reader } from '../runtime/protobuf.js';
import { decodeCommand } from './codec/command.js';
import { argumentTags, commandTags, enterWrite } from './codec/encoded-write.js';
import { withoutIssuer } from './codec/issuer.js';
import { utf8Of } from './codec/write-decoder.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Transaction, TransactionOperation } from './mvcc/transaction.js';
import { decodeAhead, type UnboundedCommand } from './unbounded-commands.js';

type Load = (key: string, needsValue: boolean) => void;

function loadTransaction({ compares, success, failure }: Transaction, load: Load): void {
  for (const { range, target } of compares) load(range.key, target === 'value');
  loadOperations(success, load);
  loadOperations(failure, load);
}

function loadOperations(operations: readonly TransactionOperation[], load: Load): void {
  for (const operation of operations) {
    if (operation.kind === 'transaction') loadTransaction(operation.transaction, load);
    else if (operation.kind === 'put')
      load(operation.key, operation.value === undefined || operation.keepsLease);
    else load(operation.range.key, false);
  }
}

function loadUnbounded(command: UnboundedCommand, load: Load): void {
  if (command.kind === 'store-write' && command.operation.kind === 'transaction')
    loadTransaction(command.operation.transaction, load);
}

/** Does not decode the value of a plain write. */
function loadEncoded(bytes: Uint8Array, load: Load): void {
  const reader = new Reader(bytes);
  reader.skip(commandTags.session);
  const kind = enterWrite(reader, commandTags);
  if (kind !== undefined) {
    load(reader.binaryString(argumentTags.key) ?? '', kind !== 'put');
    return;
  }
  const command = decodeCommand(bytes);
  if (command.kind === 'get') load(utf8Of(command.key).text, true);
  else if (command.kind === 'write')
    load(utf8Of(command.operation.key).text, command.operation.kind !== 'put');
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
  const decoded = decodeAhead(commands);
  const loads: Promise<void>[] = [];
  let lastKey: string | undefined;
  const load: Load = (key, needsValue) => {
    // A transaction usually names one key several times.
    if (key === lastKey && !needsValue) return;
    lastKey = key;
    const loading = store.prefetch(key, needsValue);
    if (loading !== undefined) loads.push(loading);
  };
  commands.forEach((bytes, index) => {
    const command = decoded[index];
    if (command === undefined) loadEncoded(withoutIssuer(bytes), load);
    else loadUnbounded(command, load);
  });
  return loads.length === 0 ? undefined : Promise.all(loads);
}
