import { expect } from 'chai';
import type { PaxosLink } from '../../../src/engines/paxos/messages.js';
import type { RecoveredPaxos } from '../../../src/engines/paxos/recovery.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { Engine, EngineFactory } from '../../../src/replica/engine/engine.js';
import type { Hello } from '../../../src/replica/membership/handshake.js';
import { MembershipStore } from '../../../src/replica/directory/membership-store.js';
import { paxosEngine } from '../../../src/replica/engine/paxos-engine.js';
import { Replica } from '../../../src/replica/replica.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { emptyDisk, openOn, unreachableLink } from '../../support/data-directories.js';
import { FakeClock } from '../../support/fake-clock.js';
import { membersOf, registryOf } from '../../support/registries.js';

const leader = {
  replica: replicaId(2),
  ballot: { round: 7, replica: replicaId(2) },
  phase: 'following',
  lateHeartbeats: 1,
  longestStallMs: 5,
};

/** The Paxos engine under another name, with a leader. */
const otherEngine = (
  events: string[],
  unavailableReason: string,
): EngineFactory<PaxosLink, RecoveredPaxos, Engine> => ({
  ...paxosEngine,
  name: 'omnipaxos',
  open: (options) => {
    const inner = paxosEngine.open(options);
    return {
      ...inner,
      leader,
      unavailableReason,
      replay: async () => {
        await inner.replay();
        events.push('replayed');
      },
      start: () => events.push('start'),
    };
  },
});

/** Replica 1 of three on that engine, without reachable peers. */
async function replicaOn(unavailableReason = '') {
  const events: string[] = [];
  const hellos: Hello[] = [];
  const replica = await Replica.open({
    members: membersOf(3),
    me: replicaId(1),
    clusterId: 'cluster',
    incarnation: incarnation('process'),
    sessionParameters: defaultSessionParameters,
    directory: undefined,
    rebuild: false,
    logLimits: { slots: 100, bytes: 100_000 },
    reads: 'barrier',
    helloIntervalMs: 500,
    roundTimeoutMs: 1000,
    electionTimeoutMs: 100,
    clock: new FakeClock(),
    random: seededRandom(1),
    logger: silentLogger,
    onFailure: () => undefined,
    engine: otherEngine(events, unavailableReason),
    link: () => ({
      ...unreachableLink,
      hello: (request, options) => {
        events.push('hello');
        hellos.push(request.body);
        return unreachableLink.hello(request, options);
      },
    }),
  });
  events.push('opened');
  return { replica, events, hellos };
}

describe('a replica and its engine', () => {
  it('replays the log before the replica opens, and starts the engine after the first Hellos', async () => {
    const { replica, events } = await replicaOn();
    replica.start();
    expect(events).to.deep.equal(['replayed', 'opened', 'hello', 'hello', 'start']);
    await replica.close();
  });

  it('reports the name of the engine in Hellos and status, and its leader in the status', async () => {
    const { replica, hellos } = await replicaOn();
    replica.start();
    expect(hellos.map(({ engine }) => engine)).to.deep.equal(['omnipaxos', 'omnipaxos']);
    expect(replica.status()).to.deep.include({ engine: 'omnipaxos', leader });
    await replica.close();
  });

  it('reports why the engine is unavailable, or else why the replica does not vote', async () => {
    const unavailable = await replicaOn('it has lost entries');
    expect(unavailable.replica.status().trouble).to.equal('it has lost entries');
    await unavailable.replica.close();
    const { replica } = await replicaOn();
    expect(replica.status().trouble).to.include('not voting yet');
    await replica.close();
  });

  it('combines the live records of engine and peers, or none if the engine has none', async () => {
    const directory = await openOn(emptyDisk());
    const persistence = new MembershipStore(directory, registryOf(1, 3));
    const promise = logRecord('promise', { slot: 3, round: 1, replica: 2 });
    await Promise.all([persistence.recordConfirmation(), directory.log.append([promise])]);
    const kinds = (records: readonly { readonly kind: string }[] | undefined) =>
      records?.map(({ kind }) => kind);
    expect(kinds(persistence.compactorStorage(() => [promise]).liveRecords())).to.deep.equal([
      'pin',
      'promise',
    ]);
    expect(persistence.compactorStorage(() => undefined).liveRecords()).to.equal(undefined);
    await directory.log.close();
  });
});
