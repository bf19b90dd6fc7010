import { expect } from 'chai';
import { crc32 } from 'node:zlib';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { SnapshotFetcher } from '../../../src/replica/snapshots/fetcher.js';
import type { PullRequest, SnapshotLink, TransferChunk } from '../../../src/replica/snapshots/transfer.js';
import type { Envelope } from '../../../src/replicated-log/header.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import type { SnapshotChunk } from '../../../src/replicated-log/snapshot-chunks.js';
import type { CancelSignal } from '../../../src/runtime/cancellation.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import { SnapshotFiles } from '../../../src/storage/snapshots/files.js';
import { FakeClock } from '../../support/fake-clock.js';
import { digestHex } from '../../support/key-value-states.js';
import { registryOf } from '../../support/registries.js';
import { applyAnother, chunkCount, snapshotServerOf, type SnapshotServer } from './snapshot-transfers.js';

type ChunkMessage = Envelope<TransferChunk>;
type Request = PullRequest & { readonly peer: number };
/** Changes the chunks of the transfer number `use` of a peer. */
type Tampering = (
  chunks: AsyncIterable<ChunkMessage>,
  use: number,
  signal: CancelSignal,
) => AsyncIterable<ChunkMessage>;

async function* interruptedAfter(
  chunks: AsyncIterable<ChunkMessage>,
  count: number,
): AsyncIterable<ChunkMessage> {
  let received = 0;
  for await (const chunk of chunks) {
    if (received === count) throw new Error('connection lost');
    received += 1;
    yield chunk;
  }
}

async function* withChunk(
  chunks: AsyncIterable<ChunkMessage>,
  change: (chunk: SnapshotChunk) => SnapshotChunk,
): AsyncIterable<ChunkMessage> {
  for await (const { header, body } of chunks) yield { header, body: { ...body, chunk: change(body.chunk) } };
}

const flipped = (content: Uint8Array): Uint8Array =>
  Uint8Array.from(content, (byte, index) => (index === content.length - 1 ? byte ^ 1 : byte));

/** Corrupts one chunk, so that its checksum is wrong. */
const corrupted = (chunks: AsyncIterable<ChunkMessage>, number: number): AsyncIterable<ChunkMessage> =>
  withChunk(chunks, (chunk) =>
    chunk.number === number ? { ...chunk, content: flipped(chunk.content) } : chunk,
  );

/** A replica without state and two peers that serve snapshots. */
class FetcherFixture {
  readonly clock = new FakeClock();
  readonly disk = new SimulatedDisk(seededRandom(1));
  readonly state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  readonly servers: readonly SnapshotServer[] = [2, 3].map((id) => snapshotServerOf(id, this.clock));
  readonly requests: Request[] = [];
  readonly events: string[] = [];
  readonly failures: unknown[] = [];
  tampering: Tampering = (chunks) => chunks;
  applied: number | undefined;
  #fetcher: SnapshotFetcher | undefined;

  async open(isDurable = true): Promise<SnapshotFetcher> {
    const snapshots = isDurable
      ? await SnapshotFiles.open(this.disk, (event) => this.events.push(event))
      : undefined;
    const log = {
      installSnapshot: (through: number, install: () => void): Promise<void> => {
        this.events.push(`floor ${through + 1}`);
        install();
        this.applied = through;
        return Promise.resolve();
      },
    };
    Object.defineProperty(log, 'applied', { get: () => this.applied });
    this.#fetcher = new SnapshotFetcher({
      registry: registryOf(1, 3, this.clock),
      links: new Map(
        this.servers.map((server, index) => [replicaId(index + 2), this.#link(server, index + 2)]),
      ),
      state: this.state,
      log: log as typeof log & { readonly applied: number | undefined },
      snapshots,
      clock: this.clock,
      logger: silentLogger,
      onInstalled: (through) => {
        this.events.push(`installed ${through}`);
        return Promise.resolve();
      },
      onFailure: (error) => this.failures.push(error),
    });
    return this.#fetcher;
  }

  /** Fetches a snapshot, from replica 2 first. */
  /** @param peer reports the slots as compacted; null if the own log lacks them */
  async fetch(through = 1, peer: number | null = 2): Promise<void> {
    const fetcher = this.#fetcher ?? (await this.open());
    fetcher.fetchThrough(through, peer === null ? undefined : replicaId(peer));
    await this.clock.runUntil(() => !fetcher.isFetching, 600_000);
  }

  get files(): Promise<string[]> {
    return this.disk.list();
  }

  #link(server: SnapshotServer, peer: number): SnapshotLink {
    return {
      pullSnapshot: (request, { signal }) => {
        this.requests.push({ peer, ...request.body });
        return this.tampering(server.provider.handlePull(request, signal), this.requests.length, signal);
      },
    };
  }
}

describe('the snapshot fetcher', () => {
  let fixture: FetcherFixture;

  beforeEach(() => {
    fixture = new FetcherFixture();
  });

  for (const isOnDisk of [true, false]) {
    it(`${isOnDisk ? 'waits for a peer that searches its state file' : 'gets no keepalive from a state in memory'} for a minute`, async () => {
      const { state } = fixture.servers[0]!;
      const snapshot = state.snapshot();
      function* steps() {
        for (const [number, chunk] of [...snapshot.chunks()].entries()) {
          if (number === 3) yield* Array<undefined>(120);
          yield chunk;
        }
      }
      state.snapshot = () => ({ ...snapshot, isOnDisk, steps, takeLoad: () => fixture.clock.sleep(500) });
      await fixture.fetch();
      await expectInstalled();
      expect(fixture.requests.map(({ peer }) => peer)).to.deep.equal(isOnDisk ? [2] : [2, 3]);
    });
  }

  it('ends a transfer when the replica has caught up from its own log', async () => {
    let lastNumber = 0;
    fixture.tampering = (chunks) =>
      withChunk(chunks, (chunk) => {
        lastNumber = chunk.number;
        if (lastNumber === 2) fixture.applied = 1;
        return chunk;
      });
    await fixture.fetch();
    expect([lastNumber, fixture.failures, await fixture.files]).to.deep.equal([2, [], []]);
  });

  const expectInstalled = async (through = 1): Promise<void> => {
    expect(fixture.failures).to.deep.equal([]);
    expect(fixture.applied).to.equal(through);
    expect(fixture.state.applied).to.equal(through);
    expect(fixture.servers.map(({ state }) => digestHex(state))).to.include(digestHex(fixture.state));
    expect(await fixture.files).to.deep.equal([`snapshot-${String(through + 1).padStart(16, '0')}`]);
  };

  it('makes the snapshot durable, truncates the log, installs the snapshot, and deletes older ones', async () => {
    await fixture.open();
    const older = await SnapshotFiles.open(fixture.disk);
    const writer = await older.begin(0);
    await writer.write(Uint8Array.of(1));
    await writer.commit();
    await fixture.open();
    await fixture.fetch();
    await expectInstalled();
    expect(fixture.events.filter((event) => event !== 'snapshot-chunk-written')).to.deep.equal([
      'snapshot-begun',
      'snapshot-synced',
      'snapshot-renamed',
      'floor 2',
      'snapshot-removed',
      'installed 1',
    ]);
  });

  it('installs a snapshot without a disk', async () => {
    await fixture.open(false);
    await fixture.fetch();
    expect(digestHex(fixture.state)).to.equal(digestHex(fixture.servers[0]!.state));
    expect(await fixture.files).to.deep.equal([]);
    expect(fixture.events).to.deep.equal(['floor 2', 'installed 1']);
  });

  it('resumes an interrupted transfer at any chunk, from any peer with the same snapshot', async () => {
    for (let broken = 0; broken < chunkCount; broken += 1) {
      fixture = new FetcherFixture();
      fixture.tampering = (chunks, use) => (use === 1 ? interruptedAfter(chunks, broken) : chunks);
      await fixture.fetch();
      await expectInstalled();
      expect(fixture.requests[0]).to.deep.equal({ peer: 2, through: undefined, firstChunk: 0 });
      expect(fixture.requests[1], `after ${broken} chunks`).to.deep.include({
        peer: 3,
        through: broken === 0 ? undefined : 1,
        firstChunk: broken,
      });
    }
  });

  it('starts again if the peer does not have the interrupted snapshot any more', async () => {
    applyAnother(fixture.servers[1]!.state);
    fixture.tampering = (chunks, use) => (use === 1 ? interruptedAfter(chunks, 3) : chunks);
    await fixture.fetch();
    await expectInstalled(2);
    expect(fixture.requests.map(({ peer, firstChunk }) => [peer, firstChunk])).to.deep.equal([
      [2, 0],
      [3, 3],
    ]);
  });

  it('requests a corrupted chunk again', async () => {
    for (let number = 0; number < chunkCount; number += 1) {
      fixture = new FetcherFixture();
      fixture.tampering = (chunks, use) => (use === 1 ? corrupted(chunks, number) : chunks);
      await fixture.fetch();
      await expectInstalled();
      expect(fixture.requests[1]).to.deep.include({ firstChunk: number });
    }
  });

  it('restarts the first snapshot if the first chunk of another one is corrupted', async () => {
    applyAnother(fixture.servers[1]!.state);
    fixture.tampering = (chunks, use) => {
      if (use === 1) return interruptedAfter(chunks, 3);
      return use === 2 ? corrupted(chunks, 0) : chunks;
    };
    await fixture.fetch();
    await expectInstalled(1);
  });

  it('rejects chunks that are reordered, repeated or skipped', async () => {
    for (const change of [1, -1]) {
      fixture = new FetcherFixture();
      fixture.tampering = (chunks, use) =>
        use > 1
          ? chunks
          : withChunk(chunks, (chunk) =>
              chunk.number === 2 ? { ...chunk, number: chunk.number + change } : chunk,
            );
      await fixture.fetch();
      await expectInstalled();
      expect(fixture.requests[1]).to.deep.include({ firstChunk: 2 });
    }
  });

  it('discards a snapshot with a wrong digest and requests a new one', async () => {
    fixture.tampering = (chunks, use) =>
      use > 1
        ? chunks
        : withChunk(chunks, (chunk) => {
            const content = chunk.last ? flipped(chunk.content) : chunk.content;
            return { ...chunk, content, crc: crc32(content) };
          });
    await fixture.fetch();
    await expectInstalled();
    expect(fixture.requests[1]).to.deep.include({ through: undefined, firstChunk: 0 });
  });

  it('discards a snapshot of another slot than announced', async () => {
    fixture.tampering = async function* (chunks, use) {
      for await (const { header, body } of chunks)
        yield { header, body: { ...body, through: use === 1 ? 7 : body.through } };
    };
    await fixture.fetch();
    await expectInstalled();
    expect(fixture.requests[1]).to.deep.include({ through: undefined, firstChunk: 0 });
  });

  it('switches to another peer after five seconds without a chunk', async () => {
    fixture.tampering = async function* (chunks, use, signal) {
      let received = 0;
      for await (const chunk of chunks) {
        if (use === 1 && received === 2) await fixture.clock.sleep(60_000, signal);
        if (signal.aborted) throw new Error('cancelled');
        received += 1;
        yield chunk;
      }
    };
    await fixture.fetch();
    await expectInstalled();
    expect(fixture.clock.now()).to.be.within(5000, 6000);
    expect(fixture.requests[1]).to.deep.include({ peer: 3, firstChunk: 2 });
  });

  it('increases the delay between attempts up to two seconds', async () => {
    const at: number[] = [];
    fixture.tampering = (chunks, use) => {
      at.push(fixture.clock.now());
      return use < 8 ? interruptedAfter(chunks, 0) : chunks;
    };
    await fixture.fetch();
    await expectInstalled();
    const waits = at.slice(1).map((time, index) => time - at[index]!);
    expect(waits).to.deep.equal([100, 200, 400, 800, 1600, 2000, 2000]);
  });

  it('deletes the partial file on a full disk, and retries until there is space', async () => {
    fixture.disk.capacityBytes = 20_000;
    fixture.tampering = (chunks, use) => {
      if (use === 4) fixture.disk.capacityBytes = Infinity;
      return chunks;
    };
    await fixture.fetch();
    await expectInstalled();
    expect(fixture.requests.length).to.be.at.least(4);
  });

  it('stops the replica when the disk fails', async () => {
    const error = new Error('EIO');
    await fixture.open();
    fixture.disk.failNextSync(error);
    await fixture.fetch();
    expect(fixture.failures).to.have.length(1);
    expect(fixture.failures[0]).to.be.instanceOf(StorageFailure);
    expect(fixture.state.applied).to.equal(undefined);
  });

  it('stops at any chunk when the replica closes, and leaves no partial file', async () => {
    for (let chunks = 0; chunks < chunkCount; chunks += 1) {
      fixture = new FetcherFixture();
      const fetcher = await fixture.open();
      fixture.tampering = async function* (stream) {
        let received = 0;
        for await (const chunk of stream) {
          if (received === chunks) void fetcher.close();
          received += 1;
          yield chunk;
        }
      };
      await fixture.fetch();
      expect(fixture.failures).to.deep.equal([]);
      expect(fixture.requests).to.have.length(1);
      expect((await fixture.files).filter((name) => name.endsWith('.tmp'))).to.deep.equal([]);
    }
  });

  it('does not install a snapshot of a slot that was applied meanwhile', async () => {
    fixture.tampering = (chunks) =>
      withChunk(chunks, (chunk) => {
        if (chunk.last) fixture.applied = 1;
        return chunk;
      });
    await fixture.fetch();
    expect(fixture.state.applied).to.equal(undefined);
    expect(fixture.events).to.not.include('snapshot-renamed');
    expect(await fixture.files).to.deep.equal([]);
  });

  it('fetches again until the required slot is applied', async () => {
    fixture.tampering = (chunks, use) => {
      if (use === 2) applyAnother(fixture.servers[1]!.state);
      return chunks;
    };
    await fixture.fetch(2, null);
    await expectInstalled(2);
    expect(fixture.requests.map(({ peer }) => peer)).to.deep.equal([2, 3]);
  });

  it('fetches once if a peer reports more as compacted than there is', async () => {
    await fixture.fetch(2 ** 39);
    await expectInstalled(1);
    expect(fixture.requests).to.have.length(1);
  });

  it('does not fetch a slot that is already applied', async () => {
    fixture.applied = 5;
    await fixture.fetch(5);
    expect(fixture.requests).to.deep.equal([]);
  });
});
