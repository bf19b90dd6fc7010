import { toBinaryString } from '../runtime/bytes.js';
import { utf8Of } from './codec/write-decoder.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Transaction, TransactionOperation } from './mvcc/transaction.js';
import { decodeEntry, type Entry } from './writes/entry.js';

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

function loadEntry(entry: Entry, load: Load): void {
  const operation = entry.kind === 'write' ? entry.operation : entry.command;
  if (operation.kind === 'transaction') loadTransaction(operation.transaction, load);
  else if (operation.kind === 'text') load(toBinaryString(operation.key), operation.action !== 'put');
  else if (operation.kind === 'get') load(utf8Of(operation.key).text, true);
}

/**
 * Loads the keys that the commands of a slot name, on another thread. Returns undefined if applying them is unlikely to wait for the
 * disk. The further keys of ranges and leases are read in short slices instead.
 */
export function prefetchSlot(
  store: VersionedStore,
  commands: readonly Uint8Array[],
): Promise<unknown> | undefined {
  if (!store.backend.reader.isCold) return undefined;
  const loads: Promise<void>[] = [];
  let lastKey: string | undefined;
  const load: Load = (key, needsValue) => {
    // A transaction usually names one key several times.
    if (key === lastKey && !needsValue) return;
    lastKey = key;
    const loading = store.backend.prefetch(key, needsValue);
    if (loading !== undefined) loads.push(loading);
  };
  for (const command of commands) loadEntry(decodeEntry(command), load);
  return loads.length === 0 ? undefined : Promise.all(loads);
}
