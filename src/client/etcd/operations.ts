/**
 * The calls of a clerk at one member of etcd. etcd has neither sessions nor request ids, so it would execute each copy of a write.
 * A write is therefore sent again only after an error that proves that it was not executed.
 */
import { isUtf8 } from 'node:buffer';
import type { Call, CallOptions } from '../../rpc/call.js';
import { CallError, toCallError, type CallReason } from '../../rpc/call-error.js';
import { withDeadline } from '../../runtime/abort.js';
import { bufferOf } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import { chainHash } from '../../state/texts/fnv.js';
import { valueLimitBytes } from '../../state/limits.js';
import { clientId, type Operation, type Request, type Result } from '../../state/operation.js';
import { withCallWindow } from '../calls/call-window.js';
import { putKeepingLease } from '../recipes/put.js';
import { leavesOutcomeOpen, notExecuted, notRepeatable, throwNotExecuted } from './errors.js';
import {
  hasWrites,
  noDescription,
  type Bytes,
  type Entry,
  type Step,
  type StoreConnection,
} from '../store/requests.js';

/** Stands in for a session. Synod never issues this id, so it rejects it, and the clerk then opens a real session. */
export const etcdSessionId = clientId(Number.MAX_SAFE_INTEGER);

const rejected = (reason: CallReason, message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason, message });

const sessionLost = (): CallError =>
  rejected('SESSION_EXPIRED', 'etcd has replaced the cluster of the session');

const atMostOnce =
  <Sent, Received>(write: Call<Sent, Received>): Call<Sent, Received> =>
  async (request, options) => {
    if (options.mayHaveExecuted === true) throw notRepeatable('etcd has replaced the cluster');
    if (options.session !== undefined) throw sessionLost();
    try {
      return await write(request, { ...options, timeoutMs: options.longestTimeoutMs ?? options.timeoutMs });
    } catch (cause) {
      const error = toCallError(cause);
      throw leavesOutcomeOpen(error) ? notRepeatable(error.message) : error;
    }
  };

/** Returns the options for the rest of an attempt. */
export function shortenedBy(passedMs: number, options: CallOptions): CallOptions {
  const { timeoutMs, longestTimeoutMs = timeoutMs } = options;
  return {
    ...options,
    timeoutMs: Math.max(1, timeoutMs - passedMs),
    longestTimeoutMs: Math.max(1, longestTimeoutMs - passedMs),
  };
}

function textOf(entry: Entry | undefined): string {
  if (entry === undefined) return '';
  if (!isUtf8(entry.bytes)) throw rejected('NOT_TEXT', `the value of "${entry.key}" is not valid UTF-8`);
  return bufferOf(entry.bytes).toString();
}

function appended(entry: Entry | undefined, suffix: string): Buffer {
  const value = Buffer.concat([entry?.bytes ?? Buffer.alloc(0), Buffer.from(suffix)]);
  if (value.length <= valueLimitBytes) return value;
  throw rejected(
    'VALUE_LIMIT',
    `the value would grow to ${value.length} bytes; the limit is ${valueLimitBytes}`,
  );
}

const contended = (): CallError => notExecuted('not executed: other writes to the key came first');

export class EtcdOperations {
  readonly store: StoreConnection;
  /** The end of the last change of each key in progress. Changes take turns, because only one of a concurrent set could succeed. */
  readonly #lastChanges = new Map<string, Promise<unknown>>();

  constructor(
    connection: StoreConnection,
    private readonly clock: Clock,
  ) {
    const member = withCallWindow(connection, clock);
    const transactOnce = atMostOnce(member.transact);
    this.store = {
      ...member,
      describe: () => Promise.resolve(noDescription),
      transact: (transaction, options) =>
        (hasWrites(transaction) ? transactOnce : member.transact)(transaction, options),
      grantLease: atMostOnce(member.grantLease),
      revokeLease: atMostOnce(member.revokeLease),
    };
  }

  readonly execute: Call<Request, Result> = async (request, options) => {
    if (request.kind === 'open-session') return { kind: 'session-opened', clientId: etcdSessionId };
    if (request.kind === 'close-session') return { kind: 'session-closed' };
    if (request.session !== undefined && request.session.clientId !== etcdSessionId) throw sessionLost();
    return this.#run(request.operation, options);
  };

  async #run(operation: Operation, options: CallOptions): Promise<Result> {
    const { kind, key } = operation;
    switch (kind) {
      case 'get': {
        const entry = await this.#read(key, options);
        return { kind, value: textOf(entry), found: entry !== undefined };
      }
      case 'put': {
        const startMs = this.clock.now();
        await putKeepingLease(
          (transaction) => this.store.transact(transaction, shortenedBy(this.clock.now() - startMs, options)),
          key,
          operation.value,
        );
        return { kind };
      }
      case 'append':
        await this.#change(key, (entry) => appended(entry, operation.value), options);
        return { kind };
      case 'put-hash': {
        const previous = await this.#change(
          key,
          (entry) => chainHash(textOf(entry), operation.value),
          options,
        );
        return { kind, previousValue: textOf(previous) };
      }
    }
  }

  async #read(key: string, options: CallOptions): Promise<Entry | undefined> {
    const page = await this.store.query(
      { keys: key, limit: 0, revision: undefined, keysOnly: false },
      options,
    );
    return page.entries[0];
  }

  /** Reads a key, and writes its next value if the key is unchanged. Returns the entry that it has replaced. */
  #change(
    key: string,
    next: (entry: Entry | undefined) => Bytes,
    options: CallOptions,
  ): Promise<Entry | undefined> {
    const { clock } = this;
    const startMs = clock.now();
    const deadlineMs = startMs + options.timeoutMs;
    const rest = (): CallOptions => shortenedBy(clock.now() - startMs, options);
    const earlier = this.#lastChanges.get(key);
    const run = async (): Promise<Entry | undefined> => {
      if (earlier !== undefined)
        await withDeadline(earlier, { clock, deadlineMs, signal: options.signal }, contended);
      while (clock.now() < deadlineMs) {
        const entry = await this.#read(key, rest()).catch(throwNotExecuted);
        const unchanged = { key, revision: entry?.revision ?? 0 };
        const put: Step = { put: key, value: next(entry), ifLeased: entry && 'keep' };
        const { succeeded } = await this.store.transact({ if: [unchanged], then: [put] }, rest());
        if (succeeded) return entry;
      }
      throw contended();
    };
    const change = run();
    const ended = Promise.allSettled([earlier, change]).then(() => {
      if (this.#lastChanges.get(key) === ended) this.#lastChanges.delete(key);
    });
    this.#lastChanges.set(key, ended);
    return change;
  }
}
