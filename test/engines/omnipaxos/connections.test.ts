import { expect } from 'chai';
import { PeerConnections } from '../../../src/engines/omnipaxos/connections.js';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import type { Exchange } from '../../../src/engines/omnipaxos/service.js';
import { replicaId, type ReplicaId } from '../../../src/replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../../../src/replicated-log/peer-registry.js';
import type { Duplex, DuplexEvents } from '../../../src/rpc/call.js';
import { limits } from '../../../src/replicated-log/limits.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { ballotOf } from '../../support/paxos-values.js';
import { headerBetween, registryOf } from '../../support/registries.js';
import { thrown } from '../../support/rejection.js';
import { FakeRemote } from './fake-remote.js';

const openTimeoutMs = 1000;
const numbered = (number: number): Message => ({ kind: 'confirm', ballot: ballotOf(1, 1), number });
const [one, two, three] = [replicaId(1), replicaId(2), replicaId(3)];

/** An incoming stream that records what the replica under test sends. */
class Incoming implements Duplex<Exchange> {
  readonly sent: Exchange[] = [];
  pendingBytes = 0;
  isEnded = false;
  send = (exchange: Exchange): void => void this.sent.push(exchange);
  end = (): void => void (this.isEnded = true);

  get numbers(): number[] {
    return this.sent.flatMap(({ body }) =>
      body.map((message) => (message.kind === 'confirm' ? message.number : -1)),
    );
  }
}

describe('PeerConnections', () => {
  let clock: FakeClock;
  let registry: PeerRegistry;
  let remotes: FakeRemote[];
  let sessions: PeerConnections;
  let log: string[];
  let onReceived: (peer: ReplicaId, number: number) => void;
  let closing: PeerConnections[];

  beforeEach(() => {
    clock = new FakeClock();
    log = [];
    onReceived = () => undefined;
    closing = [];
  });
  afterEach(() => {
    for (const each of closing) each.close();
  });

  const open = (me: number): void => {
    registry = registryOf(me, 3, clock);
    remotes = [1, 2, 3].filter((id) => id !== me).map((id) => new FakeRemote(id, me));
    sessions = new PeerConnections({
      registry,
      links: new Map(remotes.map(({ id, link }) => [replicaId(id), link])),
      clock,
      openTimeoutMs,
      onConnected: (peer) => log.push(`connected ${peer}`),
      onDisconnected: (peer) => log.push(`disconnected ${peer}`),
      onMessage: (peer, message) => {
        const number = message.kind === 'confirm' ? message.number : -1;
        log.push(`${peer} sent ${number}`);
        onReceived(peer, number);
      },
      trace: () => undefined,
    });
    closing.push(sessions);
    sessions.start();
  };
  const remote = (id: number): FakeRemote => {
    const found = remotes.find((each) => each.id === id);
    if (found === undefined) throw new RangeError(`unknown remote ${id}`);
    return found;
  };
  const streamsTo = (id: number) => remote(id).lines.length;
  const passed = async (ms: number) => {
    for (let step = 0; step < ms; step += 10) {
      clock.advance(10);
      await turns();
    }
  };
  /** Opens a stream to the replica under test and sends the first message. */
  const incoming = (from: number): { stream: Incoming; events: DuplexEvents<Exchange> } => {
    const stream = new Incoming();
    const events = sessions.accept(stream);
    events.onMessage({ header: headerBetween(from, registry.me), body: [] });
    return { stream, events };
  };

  it('opens streams to peers with higher ids only', async () => {
    open(2);
    await turns();
    expect([streamsTo(1), streamsTo(3)]).to.deep.equal([0, 1]);
    expect(log).to.deep.equal(['connected 3']);
    incoming(1);
    expect(log).to.deep.equal(['connected 3', 'connected 1']);
    expect([sessions.isConnected(one), sessions.isConnected(three)]).to.deep.equal([true, true]);
  });

  it('starts a session with the first message on each side', async () => {
    open(1);
    remote(2).answers.opening = false;
    await turns();
    expect(log).to.deep.equal(['connected 3']);
    remote(2).send();
    await turns();
    expect(log).to.deep.equal(['connected 3', 'connected 2']);
    open(3);
    const { stream } = incoming(1);
    expect(log.at(-1)).to.equal('connected 1');
    expect(stream.sent.map(({ header, body }) => [header.from, header.to, body])).to.deep.equal([[3, 1, []]]);
  });

  it('reopens ended streams after a short delay', async () => {
    open(1);
    await turns();
    remote(3).answers.opening = false;
    const opened: number[] = [];
    const endings = [0, 0, 0, 0];
    for (const _ending of endings) {
      const before = streamsTo(3);
      remote(3).lines.at(-1)!.break();
      const startMs = clock.now();
      while (streamsTo(3) === before) await passed(10);
      opened.push(clock.now() - startMs);
    }
    expect(opened).to.deep.equal([50, 50, 50, 50]);
    remote(3).answers.opening = true;
    remote(3).lines.at(-1)!.break();
    await passed(500);
    expect(sessions.isConnected(three)).to.equal(true);
    const before = streamsTo(3);
    remote(3).lines.at(-1)!.break();
    await passed(50);
    expect(streamsTo(3)).to.equal(before + 1);
  });

  it('closes and retries a stream that is not answered in time', async () => {
    open(1);
    remote(2).answers.opening = false;
    await passed(openTimeoutMs - 10);
    expect(remote(2).lines).to.have.length(1);
    await passed(10);
    expect(remote(2).ends).to.have.length(1);
    remote(2).answers.opening = true;
    await passed(100);
    expect(sessions.isConnected(two)).to.equal(true);
    expect(streamsTo(2)).to.equal(2);
    await passed(2 * openTimeoutMs);
    expect(streamsTo(2), 'an established session may be idle').to.equal(2);
  });

  it('replaces a session by a newer stream of the same peer', () => {
    open(3);
    const older = incoming(1);
    const newer = incoming(1);
    expect(log).to.deep.equal(['connected 1', 'disconnected 1', 'connected 1']);
    expect([older.stream.isEnded, newer.stream.isEnded]).to.deep.equal([true, false]);
    older.events.onMessage({ header: headerBetween(1, 3), body: [numbered(1)] });
    newer.events.onMessage({ header: headerBetween(1, 3), body: [numbered(2)] });
    expect(log.slice(3)).to.deep.equal(['1 sent 2']);
    older.events.onEnd(undefined);
    expect(sessions.isConnected(one)).to.equal(true);
    newer.events.onEnd(undefined);
    expect(log.slice(4)).to.deep.equal(['disconnected 1']);
    expect(sessions.isConnected(one)).to.equal(false);
  });

  it('packs the messages of one turn into one frame, in order', async () => {
    open(3);
    const { stream } = incoming(1);
    for (const number of [1, 2, 3]) sessions.send(one, numbered(number));
    expect(stream.sent, 'at the end of the turn').to.have.length(1);
    await turns();
    sessions.send(one, numbered(4));
    await turns();
    expect(stream.sent.map(({ body }) => body.length)).to.deep.equal([0, 3, 1]);
    expect(stream.numbers).to.deep.equal([1, 2, 3, 4]);
  });

  it('drops messages without a session and unsent messages of an ended session', async () => {
    open(3);
    sessions.send(one, numbered(1));
    const { stream: older } = incoming(1);
    sessions.send(one, numbered(2));
    const { stream: newer } = incoming(1);
    sessions.send(one, numbered(3));
    await turns();
    expect(older.numbers).to.deep.equal([]);
    expect(newer.numbers).to.deep.equal([3]);
  });

  it('drops the rest of a frame if one of its messages ends the session', () => {
    open(3);
    const { events } = incoming(1);
    onReceived = (_peer, number) => {
      if (number === 1) incoming(1);
    };
    events.onMessage({ header: headerBetween(1, 3), body: [numbered(1), numbered(2)] });
    expect(log).to.deep.equal(['connected 1', '1 sent 1', 'disconnected 1', 'connected 1']);
  });

  it('disconnects and reconnects a peer that reads too slowly', async () => {
    open(1);
    await turns();
    remote(2).lines[0]!.pendingBytes = 3 * limits.commandBytes + 1;
    sessions.send(two, numbered(1));
    await turns();
    await turns();
    expect(log.filter((each) => each.endsWith(' 2'))).to.deep.equal([
      'connected 2',
      'disconnected 2',
      'connected 2',
    ]);
    expect(remote(2).received, 'unsent messages are lost with the session').to.deep.equal([]);
    expect([remote(2).ends.length, streamsTo(2)]).to.deep.equal([1, 2]);
    sessions.send(two, numbered(2));
    await turns();
    expect(remote(2).received).to.deep.equal([numbered(2)]);
  });

  it('disconnects a slow peer that opened the stream and leaves reopening to it', async () => {
    open(3);
    const { stream } = incoming(1);
    stream.pendingBytes = 3 * limits.commandBytes + 1;
    sessions.send(one, numbered(1));
    await passed(1000);
    expect(stream.isEnded).to.equal(true);
    expect(stream.numbers).to.deep.equal([]);
    expect(log).to.deep.equal(['connected 1', 'disconnected 1']);
    expect(streamsTo(1)).to.equal(0);
  });

  it('starts no session with a refused header and retries the streams that it opened', async () => {
    open(1);
    remote(2).answers.opening = false;
    await turns();
    remote(2).sendRaw({ header: { ...headerBetween(2, 1), clusterId: 'another' }, body: [numbered(1)] });
    await turns();
    expect(log).to.deep.equal(['connected 3']);
    expect(remote(2).ends).to.have.length(1);
    expect(registry.refusals.get('wrong-cluster')).to.equal(1);
    remote(2).answers.opening = true;
    await passed(50);
    expect(sessions.isConnected(two)).to.equal(true);
    const refused = { header: { ...headerBetween(1, 1), clusterId: 'another' }, body: [] };
    const { onMessage: received } = sessions.accept(new Incoming());
    expect(thrown(() => received(refused), PeerRefusal).refusal).to.equal('wrong-cluster');
  });

  it('ends a session when a later header is refused', async () => {
    open(1);
    await turns();
    remote(2).sendRaw({ header: { ...headerBetween(2, 1), clusterId: 'another' }, body: [numbered(1)] });
    await turns();
    expect(log.filter((each) => each.endsWith('2'))).to.deep.equal(['connected 2', 'disconnected 2']);
    expect(log).to.not.include('2 sent 1');
  });

  it('ends all sessions on close and starts no others', async () => {
    open(1);
    remote(3).answers.opening = false;
    await turns();
    sessions.close();
    await turns();
    expect(remote(2).ends, 'an established session').to.have.length(1);
    remote(3).send(numbered(1));
    await passed(5000);
    expect(log).to.deep.equal(['connected 2']);
    expect(remote(3).ends, 'a stream being opened').to.have.length(1);
    expect([streamsTo(2), streamsTo(3)]).to.deep.equal([1, 1]);
    expect(clock.waiting).to.equal(0);
  });

  it('sends the watermarks only with heartbeats', async () => {
    open(3);
    const { stream } = incoming(1);
    const sentWith = async (message: Message) => {
      sessions.send(one, message);
      await turns();
      return stream.sent.at(-1)!.header.done.map(({ through }) => through);
    };
    for (const through of [4, 5]) {
      registry.watermarks.merge({ replica: three, incarnation: registry.incarnation, through });
      expect(await sentWith(numbered(2))).to.deep.equal([]);
    }
    expect(await sentWith({ kind: 'heartbeat-request', round: 1, sent: undefined })).to.deep.equal([5]);
    const repeated = [];
    for (let round = 2; round < 10; round += 1)
      repeated.push(...(await sentWith({ kind: 'heartbeat-request', round, sent: undefined })));
    expect(repeated, 'unchanged ones are repeated rarely').to.deep.equal([5]);
  });

  it('refuses incoming streams after close', () => {
    open(3);
    sessions.close();
    const { stream } = incoming(1);
    expect([stream.isEnded, sessions.isConnected(one), log]).to.deep.equal([true, false, []]);
  });
});
