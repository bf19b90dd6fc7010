import type { StatusObject } from '@grpc/grpc-js';
import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BackupServiceService as backupService } from '../../gen/synod/backup/v1/backup.js';
import {
  OmniPaxosPeerServiceService as omnipaxos,
  type ExchangeRequest,
  type ExchangeResponse,
  type Message,
} from '../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { PaxosPeerServiceService as paxos } from '../../gen/synod/paxos/v1/paxos.js';
import type { Header } from '../../gen/synod/peer/v1/header.js';
import { PeerServiceService as peerService } from '../../gen/synod/peer/v1/peer.js';
import { Clerk } from '../../src/client/clerk.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { encodeBatch } from '../../src/replicated-log/wire.js';
import type { RunningReplica } from '../../src/server/services/client-services.js';
import { startPrimaryBackup } from '../../src/server/start-primary-backup.js';
import { startReplica } from '../../src/server/start-replica.js';
import { startViewService } from '../../src/server/start-view-service.js';
import { untilAllServe, untilLogsAreIdle } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { Impostor } from '../support/impostor.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

const callLimits = { timeoutMs: hangLimitMs };

const anyBatch = (): Buffer =>
  Buffer.from(
    encodeBatch({
      origin: replicaId(2),
      incarnation: incarnation('forged'),
      number: 7,
      commands: [encodeCommand({ kind: 'open-session', idOffset: 0 })],
    }),
  );

/** Three replicas with data directories that tests can restart. */
class Cluster {
  replicas: RunningReplica[] = [];
  readonly failures: unknown[] = [];
  #writes = 0;

  constructor(
    readonly engine: EngineName,
    readonly directory: string,
    readonly members: readonly { readonly id: number; readonly address: string }[],
  ) {}

  static async start(engine: EngineName): Promise<Cluster> {
    const directory = await mkdtemp(join(tmpdir(), 'synod-impossible-'));
    const ports = await freePorts(3);
    const members = ports.map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));
    const cluster = new Cluster(engine, directory, members);
    await cluster.startAll();
    await cluster.expectServes();
    return cluster;
  }

  async startAll(): Promise<void> {
    this.replicas = await Promise.all(
      this.members.map(({ id }) =>
        startReplica({
          id,
          peers: this.members,
          engine: this.engine,
          dataDirectory: join(this.directory, String(id)),
          onFailure: (error) => this.failures.push(error),
        }),
      ),
    );
    await untilAllServe(this.replicas);
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.replicas.map((replica) => replica.close()));
  }

  async close(): Promise<void> {
    await this.stopAll();
    await rm(this.directory, { recursive: true });
  }

  replica(id: number): RunningReplica {
    return this.replicas[id - 1]!;
  }

  /** Sends a request to `to` in the name of `from`. */
  async forge(
    from: number,
    to: number,
    send: (impostor: Impostor, header: Header) => Promise<unknown>,
  ): Promise<unknown> {
    const impostor = new Impostor(this.replica(to));
    try {
      return await send(impostor, impostor.header(this.replica(from)));
    } finally {
      impostor.close();
    }
  }

  refusals(id: number): number {
    return this.replica(id).status().refusals.get('garbled') ?? 0;
  }

  /** Writes through each replica, and expects that all apply everything. */
  async expectServes(): Promise<void> {
    for (const { address } of this.replicas) {
      const clerk = new Clerk({ endpoints: [address] });
      this.#writes += 1;
      await clerk.put('key', String(this.#writes), callLimits);
      expect(await clerk.get('key', callLimits)).to.equal(String(this.#writes));
      await clerk.close();
    }
    await until('all replicas have the same state', hangLimitMs, () => {
      const states = this.replicas.map((replica) => replica.status().digest);
      return new Set(states).size === 1 || undefined;
    });
    expect(this.failures).to.deep.equal([]);
  }

  async expectServesAlsoAfterRestart(): Promise<void> {
    await this.expectServes();
    await this.stopAll();
    await this.startAll();
    await this.expectServes();
  }
}

/** Messages that no healthy replica sends, each from a sender that knows everything about the cluster. */
describe('replicas that receive impossible messages', () => {
  let cluster: Cluster;
  afterEach(() => cluster.close());

  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`${engine}: refuse a log position that the sender cannot have reached`, async () => {
      cluster = await Cluster.start(engine);
      for (const to of [1, 3]) {
        for (const changes of [
          { durableLsn: Number.MAX_SAFE_INTEGER },
          { durableLsn: 2 ** 32 },
          { bootCounter: 2 ** 32 },
        ]) {
          const refusal = await cluster.forge(2, to, (impostor, header) =>
            impostor.send(peerService.hello, {
              header: { ...header, ...changes },
              hello: {
                reach: undefined,
                applied: undefined,
                engine,
                members: cluster.members.map(({ id, address }) => ({ replicaId: id, address })),
                sessionParameters: defaultSessionParameters,
                minimumStateVersion: 1,
                maximumStateVersion: 2,
                stateVersion: 2,
                checkpoint: undefined,
                pins: [],
                initialStateVersion: 2,
                diskFull: false,
                diskWaitMs: 0,
                diskHanging: false,
                reachedMembers: [],
                lostVoters: [],
                leases: undefined,
                diskBytes: 0,
                keepsHistory: false,
                heapBytes: 0,
                ...{ name: '', clientUrls: [], handoverRound: 0, successor: 0 },
                quotaBytes: 0,
                requests: undefined,
                clientAddress: '',
              },
            }),
          );
          expect(String(refusal)).to.include('implausibl');
        }
        expect(cluster.refusals(to)).to.equal(3);
      }
      // Replica 2 receives what its peers have recorded with their next Hellos.
      await sleep(1500);
      await cluster.expectServesAlsoAfterRestart();
    });
  }

  it('paxos: refuse a Prepare far above the log', async () => {
    cluster = await Cluster.start('paxos');
    for (const to of [1, 3]) {
      for (const [slot, round] of [
        [2 ** 40 - 1, 1],
        [100_000, 1],
        [2, 2 ** 40],
      ] as const) {
        const refusal = await cluster.forge(2, to, (impostor, header) =>
          impostor.send(paxos.prepare, { header, slot, ballot: { round, replicaId: 2 } }),
        );
        expect(String(refusal)).to.include('implausibl');
      }
      expect(cluster.refusals(to)).to.equal(3);
    }
    await cluster.expectServesAlsoAfterRestart();
  });

  it('paxos: refuse a decision that no replica can apply', async () => {
    cluster = await Cluster.start('paxos');
    const next = (cluster.replica(1).status().log.applied ?? -1) + 1;
    for (const value of [Buffer.from('no batch'), Buffer.alloc(0)]) {
      const refusal = await cluster.forge(2, 1, (impostor, header) =>
        impostor.send(paxos.decide, { header, slot: next, value, skipped: [] }),
      );
      expect(String(refusal)).to.include('batch');
    }
    await cluster.expectServesAlsoAfterRestart();
  });

  it('paxos: do not believe a decision that the peers do not confirm', async () => {
    cluster = await Cluster.start('paxos');
    await untilLogsAreIdle(cluster.replicas);
    const next = (cluster.replica(1).status().log.applied ?? -1) + 1;
    await cluster.forge(2, 1, (impostor, header) =>
      impostor.send(paxos.decide, { header, slot: next, value: anyBatch(), skipped: [] }),
    );
    await sleep(200);
    expect(cluster.replica(1).status().log.applied).to.equal(next - 1);
    await cluster.expectServesAlsoAfterRestart();
  });

  /** Opens a stream to `to` in the name of `from`, and sends frames. Resolves when the stream has ended, which one without frames does by a cancellation. */
  const exchange = (
    from: number,
    to: number,
    ...frames: readonly (readonly Message[])[]
  ): Promise<string> => {
    const impostor = new Impostor(cluster.replica(to));
    const method = omnipaxos.exchange;
    const stream = impostor.channel.makeBidiStreamRequest<ExchangeRequest, ExchangeResponse>(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
    );
    const header = impostor.header(cluster.replica(from));
    for (const messages of [[], ...frames]) stream.write({ header, messages: [...messages] });
    return new Promise((resolve) => {
      const end = setTimeout(() => stream.cancel(), frames.length === 0 ? 1000 : hangLimitMs);
      stream.on('data', () => undefined);
      stream.on('error', () => undefined);
      stream.on('status', ({ details }: StatusObject) => {
        clearTimeout(end);
        impostor.close();
        resolve(details);
      });
    });
  };

  it('omnipaxos: keep their connections when another process opens streams in the name of a peer', async () => {
    cluster = await Cluster.start('omnipaxos');
    for (const [from, to] of [
      [1, 2],
      [2, 1],
      [3, 1],
      [3, 2],
    ] as const) {
      await exchange(from, to);
    }
    await cluster.expectServes();
  });

  it('omnipaxos: refuse a log with a gap', async () => {
    cluster = await Cluster.start('omnipaxos');
    const { log } = cluster.replica(3).status();
    const ballot = { round: 50, replicaId: 1 };
    const end = (log.max ?? -1) + 1;
    const prepare = { ballot, sync: 9, accepted: ballot, acceptedEnd: end + 9, decidedEnd: end + 9 };
    const sync = {
      ballot,
      sync: 9,
      page: 0,
      first: end + 5,
      values: [anyBatch()],
      last: true,
      decidedEnd: end + 6,
    };
    const ending = await exchange(
      1,
      3,
      [{ kind: { $case: 'prepare', value: prepare } }],
      [{ kind: { $case: 'acceptSync', value: sync } }],
    );
    expect(ending).to.include('gap');
    await cluster.expectServesAlsoAfterRestart();
  });

  it('omnipaxos: refuse a ballot that no election can have reached', async () => {
    cluster = await Cluster.start('omnipaxos');
    // The latter is in an epoch far ahead.
    for (const round of [2 ** 30, 2 ** 45]) {
      const ballot = { round, replicaId: 1 };
      const value = { ballot, sync: 9, accepted: undefined, acceptedEnd: 0, decidedEnd: 0 };
      expect(await exchange(1, 3, [{ kind: { $case: 'prepare', value } }])).to.include('implausibl');
    }
    await cluster.expectServesAlsoAfterRestart();
  });
});

describe('primary/backup servers that receive impossible messages', () => {
  it('refuse a slot out of order and commands that cannot be applied', async () => {
    const ports = await freePorts(3);
    const [viewService = '', ...addresses] = ports.map((port) => `127.0.0.1:${port}`);
    const failures: unknown[] = [];
    const views = await startViewService({ address: viewService });
    const servers = await Promise.all(
      addresses.map((address) =>
        startPrimaryBackup({ address, viewService, onFailure: (error) => failures.push(error) }),
      ),
    );
    const clerk = new Clerk({ endpoints: addresses });
    try {
      const { viewNumber, primary } = await until('the backup has the state', hangLimitMs, () => {
        const view = views.view();
        return view.isAcknowledged && view.isBackupReady ? view : undefined;
      });
      await clerk.put('key', 'before', callLimits);
      const backup = servers.find(({ address }) => address !== primary)!;
      const leading = servers.find(({ address }) => address === primary)!;
      const { clusterId, log } = backup.status();
      const standing = { viewServiceIncarnation: clusterId, viewNumber, sender: primary! };
      const next = (log.applied ?? -1) + 1;
      const junk = [Buffer.from('junk')];
      const toBackup = new Impostor(backup);
      const toPrimary = new Impostor(leading);
      const forward = (slot: number, commands: Buffer[]) =>
        toBackup.send(backupService.forward, { standing, slot, commands, transfer: 1 });
      const refused = [
        await forward(next + 1, []),
        await forward(next, junk),
        await toPrimary.send(backupService.execute, { commands: junk }),
      ];
      toBackup.close();
      toPrimary.close();
      for (const error of refused) expect(error).to.include({ code: 'INVALID_ARGUMENT' });
      expect(backup.status().refusals.get('garbled')).to.equal(2);
      await clerk.append('key', ', after', callLimits);
      expect(await clerk.get('key', callLimits)).to.equal('before, after');
      expect(failures).to.deep.equal([]);
    } finally {
      await clerk.close();
      await Promise.all(servers.map((server) => server.close()));
      await views.close();
    }
  });
});
