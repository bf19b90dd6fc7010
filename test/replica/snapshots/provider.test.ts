import { expect } from 'chai';
import { crc32 } from 'node:zlib';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { snapshotChunks } from '../../../src/replica/snapshots/provider.js';
import type { TransferChunk } from '../../../src/replica/snapshots/transfer.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { PeerRefusal } from '../../../src/replicated-log/peer-registry.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { digestHex } from '../../support/key-value-states.js';
import { registryOf } from '../../support/registries.js';
import { rejection } from '../../support/rejection.js';
import {
  applyAnother,
  builtFrom,
  collected,
  snapshotServerOf,
  chunkCount,
  pullRequest,
  type SnapshotServer,
} from './snapshot-transfers.js';

const one = replicaId(1);
const emptyState = () => new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });

describe('the snapshot provider', () => {
  let clock: FakeClock;
  let server: SnapshotServer;

  beforeEach(() => {
    clock = new FakeClock();
    server = snapshotServerOf(2, clock);
  });

  const stream = (through?: number, firstChunk = 0, signal = new AbortController().signal) =>
    server.provider.handlePull(pullRequest(2, clock, through, firstChunk), signal);
  const fetch = async (through?: number, firstChunk = 0): Promise<TransferChunk[]> =>
    (await collected(clock, stream(through, firstChunk))).map(({ body }) => body);

  it('sends keepalives in a backup while it searches a state file', async () => {
    let nowMs = 0;
    const slowClock = {
      now: () => nowMs,
      sleep: () => Promise.resolve(void (nowMs += 500)),
      timer: clock.timer.bind(clock),
    };
    const snapshot = server.state.snapshot();
    function* steps() {
      yield* Array<undefined>(200);
      yield* snapshot.chunks();
    }
    server.state.snapshot = () => ({ ...snapshot, isOnDisk: true, steps });
    let lastMs = 0;
    let contents = 0;
    for await (const { chunk } of snapshotChunks(server.state, slowClock)) {
      expect(nowMs - lastMs).to.be.at.most(1000);
      lastMs = nowMs;
      contents += Number(chunk.content.length > 0);
    }
    expect(contents).to.equal([...snapshot.chunks()].length);
  });

  it('sends the state in numbered chunks with checksums, and marks the last one', async () => {
    const chunks = await fetch();
    expect(chunks).to.have.length(chunkCount);
    expect(chunks.map(({ chunk }) => chunk.number)).to.deep.equal([0, 1, 2, 3, 4, 5]);
    expect(chunks.map(({ chunk }) => chunk.last)).to.deep.equal([false, false, false, false, false, true]);
    for (const { through, chunk } of chunks) {
      expect(through).to.equal(1);
      expect(chunk.crc).to.equal(crc32(chunk.content));
    }
    expect(digestHex(builtFrom(chunks))).to.equal(digestHex(server.state));
  });

  it('sends the state at the time of the request although the state changes', async () => {
    const before = digestHex(server.state);
    const chunks: TransferChunk[] = [];
    const read = async () => {
      for await (const { body } of stream()) {
        chunks.push(body);
        applyAnother(server.state);
      }
    };
    const reading = read();
    await clock.runUntil(() => chunks.length === chunkCount, 1000);
    await clock.runUntil(() => clock.waiting === 0, 1000);
    await reading;
    expect(digestHex(server.state)).to.not.equal(before);
    expect(digestHex(builtFrom(chunks))).to.equal(before);
  });

  it('resumes at any chunk with the same bytes, also after the state has changed', async () => {
    const all = await fetch();
    for (let first = 0; first < chunkCount; first += 1) {
      applyAnother(server.state);
      expect(await fetch(1, first), `from chunk ${first}`).to.deep.equal(all.slice(first));
    }
  });

  it('starts again if the requested snapshot is not in transfer', async () => {
    await fetch();
    const slot = applyAnother(server.state);
    for (const unknown of [undefined, 0, 99]) {
      const chunks = await fetch(unknown, 3);
      expect(chunks).to.have.length(chunkCount);
      expect(chunks[0]?.through).to.equal(slot);
      expect(digestHex(builtFrom(chunks))).to.equal(digestHex(server.state));
    }
  });

  it('holds back log truncation for a transfer for at most ten minutes', async () => {
    await fetch();
    applyAnother(server.state);
    expect(server.provider.activeTransferSlots()).to.deep.equal([1]);
    clock.advance(10 * 60_000 - 1);
    expect(server.provider.activeTransferSlots()).to.deep.equal([1]);
    expect((await fetch(1, 5))[0]?.through).to.equal(1);
    clock.advance(2);
    expect(server.provider.activeTransferSlots()).to.deep.equal([]);
    const again = await fetch(1, 5);
    expect(again).to.have.length(chunkCount);
    expect(again[0]?.through).to.equal(2);
  });

  it('ends a transfer when the peer has a slot after the snapshot', async () => {
    await fetch();
    server.provider.onPeerProgress(replicaId(3), 5);
    server.provider.onPeerProgress(one, 1);
    expect(server.provider.activeTransferSlots()).to.deep.equal([1]);
    server.provider.onPeerProgress(one, 2);
    expect(server.provider.activeTransferSlots()).to.deep.equal([]);
  });

  for (const end of ['has it', 'stalls']) {
    it(`keeps the log that was written during the transfer of a state file until the peer ${end}`, async () => {
      const { state, provider } = server;
      const snapshot = { ...state.snapshot(), isOnDisk: true };
      state.snapshot = () => snapshot;
      await fetch();
      while (applyAnother(state) < 5);
      for (const through of [2, 4]) {
        provider.onPeerProgress(one, through);
        applyAnother(state);
        clock.advance(59_000);
        expect(provider.activeTransferSlots()).to.deep.equal([through]);
      }
      provider.onPeerProgress(one, end === 'stalls' ? 4 : 5);
      if (end === 'stalls') clock.advance(2000);
      expect(provider.activeTransferSlots()).to.deep.equal([]);
    });
  }

  it('keeps one transfer for each peer', async () => {
    await fetch();
    applyAnother(server.state);
    const request = registryOf(3, 3, clock).envelope(replicaId(2), { through: undefined, firstChunk: 0 });
    await collected(clock, server.provider.handlePull(request, new AbortController().signal));
    expect(server.provider.activeTransferSlots()).to.deep.equal([1, 2]);
  });

  it('refuses while the state is disputed or empty, and refuses unknown senders', async () => {
    server.refusalReason = 'no majority shares a checkpoint';
    expect((await rejection(fetch(), PeerRefusal)).message).to.include('no majority shares');
    server.refusalReason = undefined;
    const foreignRequest = pullRequest(3, clock, undefined, 0);
    const refused = collected(
      clock,
      server.provider.handlePull(foreignRequest, new AbortController().signal),
    );
    expect((await rejection(refused, PeerRefusal)).refusal).to.equal('wrong-receiver');
    server = snapshotServerOf(2, clock, emptyState());
    expect((await rejection(fetch(), PeerRefusal)).message).to.include('applied nothing');
    expect(server.provider.activeTransferSlots()).to.deep.equal([]);
  });

  it('stops when the receiver disconnects', async () => {
    const disconnected = new AbortController();
    const chunks: unknown[] = [];
    const read = async () => {
      for await (const chunk of stream(undefined, 0, disconnected.signal)) {
        chunks.push(chunk);
        if (chunks.length === 2) disconnected.abort();
      }
    };
    const reading = read();
    await clock.runUntil(() => disconnected.signal.aborted, 1000);
    await clock.runUntil(() => clock.waiting === 0, 1000);
    await reading;
    expect(chunks).to.have.length(2);
  });

  it('sends the current state to a client, if a slot is applied', async () => {
    expect(digestHex(builtFrom(await collected(clock, server.provider.chunks())))).to.equal(
      digestHex(server.state),
    );
    expect(server.provider.activeTransferSlots(), 'no truncation is held back').to.deep.equal([]);
    server = snapshotServerOf(2, clock, emptyState());
    const error = await rejection(collected(clock, server.provider.chunks()), CallError);
    expect(error.code).to.equal('UNAVAILABLE');
    await turns();
  });
});
