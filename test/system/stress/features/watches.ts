/** Watches of all data. Each must reach a write that is made at the end, or be cancelled as compacted. */
import { BinaryReader } from '@bufbuild/protobuf/wire';
import {
  WatchResponse,
  WatchService,
  type WatchCreateRequest,
  type WatchRequest,
} from '../../../../gen/etcdserverpb/rpc.js';
import { attempt, type Call } from '../connection.js';
import { dataPrefix } from '../data.js';
import { bytesOf, endOf } from '../draws.js';
import type { Feature, Load } from '../load.js';
import { writeMarker } from '../space.js';

/** A watch is silent if running replicas end this many of its streams in a row before the next revision. */
const fruitlessStreamsLimit = 4;

export const watchOfData = (options: Partial<WatchCreateRequest>): WatchRequest => ({
  requestUnion: {
    $case: 'createRequest',
    value: {
      key: bytesOf(dataPrefix),
      rangeEnd: bytesOf(endOf(dataPrefix)),
      startRevision: 0n,
      progressNotify: false,
      filters: [],
      prevKv: false,
      watchId: 0n,
      fragment: false,
      ...options,
    },
  },
});

/** Decodes only the last event, because a million events would stall all clients. */
function skim(message: Buffer): WatchResponse {
  const fields = new Map<number, Buffer>();
  const reader = new BinaryReader(message);
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, type] = reader.tag();
    reader.skip(type);
    fields.set(number, message.subarray(start, reader.pos));
  }
  return WatchResponse.decode(Buffer.concat([...fields.values()]));
}

/** Resumes after an error at its next revision, as etcd's client does. */
class Watcher {
  #isStopped = false;
  #call: Call | undefined;
  #isCreated = false;

  constructor(
    private readonly load: Load,
    private readonly options: Pick<WatchCreateRequest, 'prevKv' | 'fragment'>,
    public nextRevision: bigint,
    /** Awaited before each further response is read. */
    private readonly pace: () => Promise<unknown>,
  ) {}

  get name(): string {
    return `the watch with ${JSON.stringify(this.options)}`;
  }

  async follow(): Promise<void> {
    const { verdict } = this.load;
    let fruitlessStreams = 0;
    while (fruitlessStreams < fruitlessStreamsLimit) {
      const replica = this.load.anyReplica();
      const child = replica.process;
      const connection = replica.connect();
      const startRevision = this.nextRevision;
      this.#call = connection.send(WatchService.watch, watchOfData({ ...this.options, startRevision }));
      await attempt(this.#read(this.#call));
      connection.close();
      await verdict.sleep(200);
      if (this.#isStopped) return;
      if (this.nextRevision > startRevision) fruitlessStreams = 0;
      else if (this.#isCreated && child.isRunning) fruitlessStreams += 1;
      if (fruitlessStreams === fruitlessStreamsLimit)
        verdict.fail(
          `${this.name} is silent: ${fruitlessStreams} streams have ended before revision ${startRevision}`,
          child.lastLines(),
        );
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#call?.cancel();
  }

  async #read(call: Call): Promise<void> {
    this.#isCreated = false;
    for await (const message of call.messages()) {
      this.#isCreated = true;
      const { canceled, compactRevision, fragment, events } = skim(message);
      if (compactRevision > this.nextRevision) this.nextRevision = compactRevision;
      if (canceled) {
        this.load.verdict.note(`${this.name} is cancelled with compact_revision ${compactRevision}`);
        return;
      }
      const revision = events[0]?.kv?.modRevision;
      if (revision !== undefined && !fragment) this.nextRevision = revision + 1n;
      await this.pace();
    }
  }
}

async function watchData(load: Load, pace: () => Promise<unknown>): Promise<void> {
  const startRevision = (await load.revision()) + 1n;
  const watchers = [true, false].flatMap((prevKv) =>
    [true, false].map((fragment) => new Watcher(load, { prevKv, fragment }, startRevision, pace)),
  );
  for (const watcher of watchers) load.verdict.supervise(watcher.follow());
  await load.untilOver();
  const revision = await writeMarker(load);
  for (const watcher of watchers) {
    await load.verdict.until(
      `${watcher.name} reaches revision ${revision}`,
      () => watcher.nextRevision > revision,
    );
    watcher.stop();
  }
}

export const watches = {
  watches: (load) => watchData(load, () => Promise.resolve()),
  'paused-watches': (load) => watchData(load, () => load.untilOver()),
  'slow-watches': (load) =>
    watchData(load, () => (load.stage.isOver ? Promise.resolve() : load.pause(0, 0.1))),
} satisfies Record<string, Feature>;
