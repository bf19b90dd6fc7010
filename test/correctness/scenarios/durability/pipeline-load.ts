import type { Client, ClientDuplexStream } from '@grpc/grpc-js';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  KVServiceService as service,
  type PipelineRequest,
  type PipelineResponse,
} from '../../../../gen/synod/kv/v1/kv.js';
import { parseAddress } from '../../../../src/rpc/address.js';
import { openChannel } from '../../../../src/rpc/channel.js';
import { hangLimitMs } from '../../../support/run-settings.js';

export interface Entry {
  readonly key: string;
  readonly value: string;
}

export interface PipelineLoad {
  /**
   * Returns the replica to write through. Called at the start and after each failure, because the leader can change.
   */
  readonly writer: () => Promise<string>;
  readonly entries: Iterable<Entry>;
  /** Operations per frame. */
  readonly frameOperations: number;
  /** Frames in flight. */
  readonly frames: number;
  /** Receives the number of completed puts after each reply. */
  readonly onProgress?: (count: number) => void;
}

const retryDelayMs = 50;

/**
 * Writes all entries, with many puts in flight. Failed puts are repeated, which is safe because the entries are
 * independent.
 * @throws the last failure if no put completes within `hangLimitMs`
 */
export async function putAll(load: PipelineLoad): Promise<void> {
  let completed = 0;
  let progressAtMs = performance.now();
  let waiting = load.entries;
  for (;;) {
    const stream = new LoadStream(await load.writer(), { ...load, entries: waiting }, (count) => {
      completed += count;
      load.onProgress?.(completed);
    });
    const before = completed;
    const failure = await stream.run();
    if (failure === undefined) return;
    if (completed > before) progressAtMs = performance.now();
    console.log(`    retrying after: ${failure.message}`);
    if (performance.now() > progressAtMs + hangLimitMs) throw failure;
    await sleep(retryDelayMs);
    waiting = stream.incomplete();
  }
}

/** Writes entries through one replica until all are complete or one fails. */
class LoadStream {
  readonly #load: Pick<PipelineLoad, 'frameOperations' | 'frames'>;
  readonly #waiting: Iterator<Entry>;
  readonly #onProgress: (count: number) => void;
  readonly #channel: Client;
  readonly #stream: ClientDuplexStream<PipelineRequest, PipelineResponse>;
  /** Puts in flight by tag. */
  readonly #inFlight = new Map<number, Entry>();
  #sent = 0;

  constructor(
    address: string,
    load: Pick<PipelineLoad, 'entries' | 'frameOperations' | 'frames'>,
    onProgress: (count: number) => void,
  ) {
    this.#load = load;
    this.#waiting = load.entries[Symbol.iterator]();
    this.#onProgress = onProgress;
    this.#channel = openChannel(parseAddress(address));
    const { path, requestSerialize, responseDeserialize } = service.pipeline;
    this.#stream = this.#channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  }

  /** Returns the failure, if any. */
  run(): Promise<Error | undefined> {
    return new Promise<Error | undefined>((resolve) => {
      this.#stream.on('error', resolve);
      this.#stream.on('end', () => {
        resolve(this.#inFlight.size === 0 ? undefined : new Error('the stream ended early'));
      });
      this.#stream.on('data', ({ results }: PipelineResponse) => {
        const failure = this.#take(results);
        if (failure !== undefined) resolve(failure);
        else if (!this.#fill()) this.#stream.end();
      });
      if (!this.#fill()) this.#stream.end();
    }).finally(() => {
      this.#stream.removeAllListeners('data');
      this.#stream.cancel();
      this.#channel.close();
    });
  }

  *incomplete(): Generator<Entry> {
    yield* this.#inFlight.values();
    for (;;) {
      const next = this.#waiting.next();
      if (next.done === true) return;
      yield next.value;
    }
  }

  #take(results: PipelineResponse['results']): Error | undefined {
    const before = this.#inFlight.size;
    const failed = results.find(({ result }) => result?.$case !== 'put');
    for (const { tag, result } of results) if (result?.$case === 'put') this.#inFlight.delete(tag);
    this.#onProgress(before - this.#inFlight.size);
    return failed && new Error(`a put returned ${JSON.stringify(failed.result)}`);
  }

  /** Sends frames up to the limit. Returns whether any put is in flight. */
  #fill(): boolean {
    const { frameOperations, frames } = this.#load;
    while (this.#inFlight.size <= frameOperations * (frames - 1) && this.#sendFrame());
    return this.#inFlight.size > 0;
  }

  #sendFrame(): boolean {
    const operations: PipelineRequest['operations'] = [];
    while (operations.length < this.#load.frameOperations) {
      const next = this.#waiting.next();
      if (next.done === true) break;
      this.#sent += 1;
      this.#inFlight.set(this.#sent, next.value);
      operations.push({ tag: this.#sent, sequence: 0, kind: { $case: 'put', value: { ...next.value } } });
    }
    if (operations.length > 0) this.#stream.write({ clientId: 0, acknowledgedThrough: 0, operations });
    return operations.length > 0;
  }
}
