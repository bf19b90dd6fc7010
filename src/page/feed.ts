import type { Client } from '@grpc/grpc-js';
import {
  InspectServiceService as definition,
  type GetStatusRequest,
  type GetStatusResponse,
} from '../../gen/synod/inspect/v1/inspect.js';
import { unaryCall } from '../rpc/channel.js';
import { ClusterActivity, currentSecond, keptSeconds } from './activity.js';
import type { Frame } from './protocol.js';

export interface StatusSource {
  ask(request: GetStatusRequest): Promise<GetStatusResponse>;
  close(): void;
}

const answerLimitMs = 1500;

export function statusSource(channel: Client): StatusSource {
  const call = unaryCall(channel, definition.getStatus);
  return { ask: (request) => call(request, { timeoutMs: answerLimitMs }), close: () => channel.close() };
}

/** The last status of a replica. */
export interface Answer {
  readonly status: GetStatusResponse;
  /** False if a later call has failed. */
  readonly isCurrent: boolean;
}

export interface FeedOptions {
  /** Time between two frames for each address, so that the rate of calls does not grow with the cluster. */
  readonly intervalPerReplicaMs: number;
  readonly addresses: (answers: readonly Answer[]) => readonly string[];
  readonly open: (address: string) => StatusSource;
  readonly describe: (answers: readonly Answer[]) => Omit<Frame, 'points'>;
}

export interface Viewer {
  send(json: string): void;
  end(): void;
}

interface Target {
  source?: StatusSource | undefined;
  answer?: Answer;
  asking?: Promise<void> | undefined;
  nextSecond: number;
}

/** Keeps the interval well below the silence after which a browser reconnects. */
const intervalLimitMs = 2000;
/** Time for which a frame waits for slow replicas. */
const patienceMs = 150;
/** Points that each frame repeats, because samples can arrive late. */
const repeatedSeconds = 8;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms).unref());

/** Asks the replicas for their status while a page is open, and sends the same frames to all viewers. */
export class Feed {
  /** The seconds of activity that each viewer needs next. */
  readonly #viewers = new Map<Viewer, number>();
  readonly #targets = new Map<string, Target>();
  readonly #activity = new ClusterActivity();
  #isRunning = false;

  constructor(private readonly options: FeedOptions) {}

  /** Returns a function that removes the viewer. */
  add(viewer: Viewer): () => void {
    this.#viewers.set(viewer, keptSeconds);
    if (!this.#isRunning) void this.#run();
    return () => this.#viewers.delete(viewer);
  }

  get #answers(): Answer[] {
    return [...this.#targets.values()].flatMap(({ answer }) => answer ?? []);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      // Earlier answers are outdated, and new ones can name further replicas.
      await this.#askAll();
      while (this.#viewers.size > 0) {
        await Promise.race([this.#askAll(), sleep(patienceMs)]);
        const intervalMs = Math.min(
          intervalLimitMs,
          Math.max(3, this.#targets.size) * this.options.intervalPerReplicaMs,
        );
        this.#publish();
        await sleep(intervalMs);
      }
    } catch {
      // No status may stop the process. Browsers reconnect.
      for (const viewer of this.#viewers.keys()) viewer.end();
    }
    for (const target of this.#targets.values()) disconnect(target);
    this.#isRunning = false;
  }

  async #askAll(): Promise<void> {
    const addresses = new Set(this.options.addresses(this.#answers));
    for (const [address, target] of this.#targets) {
      if (addresses.has(address)) continue;
      disconnect(target);
      this.#targets.delete(address);
    }
    await Promise.all(
      [...addresses].map((address) => {
        const target = this.#targets.get(address) ?? { nextSecond: 0 };
        this.#targets.set(address, target);
        target.asking ??= this.#ask(address, target).then(() => (target.asking = undefined));
        return target.asking;
      }),
    );
  }

  async #ask(address: string, target: Target): Promise<void> {
    try {
      target.source ??= this.options.open(address);
      const status = await target.source.ask({ activityFromSecond: target.nextSecond });
      const samples = status.activity?.samples ?? [];
      this.#activity.add(address, samples, currentSecond());
      target.nextSecond = Math.min(currentSecond(), (samples.at(-1)?.second ?? target.nextSecond - 1) + 1);
      target.answer = { status, isCurrent: true };
    } catch {
      // An open channel would try to connect ten times a second.
      disconnect(target);
      if (target.answer !== undefined) target.answer = { ...target.answer, isCurrent: false };
    }
  }

  #publish(): void {
    const view = this.options.describe(this.#answers);
    // The newest second that all answers contain.
    const last = Math.floor((Date.now() - 2 * patienceMs) / 1000) - 1;
    const encoded = new Map<number, string>();
    for (const [viewer, seconds] of this.#viewers) {
      const json =
        encoded.get(seconds) ??
        JSON.stringify({ ...view, points: this.#activity.points(last - seconds + 1, last) } satisfies Frame);
      encoded.set(seconds, json);
      this.#viewers.set(viewer, repeatedSeconds);
      viewer.send(json);
    }
  }
}

function disconnect(target: Target): void {
  target.source?.close();
  target.source = undefined;
}
