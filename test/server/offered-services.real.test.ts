import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { status, type Client, type StatusObject } from '@grpc/grpc-js';
import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  ServerReflectionService as definition,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from '../../gen/grpc/reflection/v1/reflection.js';
import {
  startPrimaryBackup,
  startReplica,
  startViewService,
  type StartPrimaryBackupOptions,
  type StartReplicaOptions,
} from '../../src/index.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { openPeerChannel } from '../../src/server/peer-channel.js';
import { loadDescriptors } from '../../src/server/services/operator-services.js';
import { openTls, type PeerTls } from '../../src/server/tls.js';
import type { ConnectionTls } from '../../src/tls/connect.js';
import { forLoopback, forPeer, TestAuthority } from '../support/certificates.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

const inspect = 'synod.inspect.v1.InspectService';
const forClients = [
  'synod.kv.v1.KVService',
  inspect,
  'synod.snapshot.v1.SnapshotService',
  'synod.members.v1.MembersService',
];
const ofEtcd = [
  ...['KV', 'Watch', 'Lease', 'Maintenance', 'Cluster', 'Auth'].map((name) => `etcdserverpb.${name}`),
  'synod.once.v1.KV',
  'synod.once.v1.Lease',
  'synod.admin.v1.AccessService',
  'synod.admin.v1.ImportService',
  'synod.shard.v1.ShardService',
  'synod.usage.v1.UsageService',
  'synod.trail.v1.TrailService',
  'synod.quota.v1.QuotaService',
  'v3lockpb.Lock',
  'v3electionpb.Election',
];
const forOperators = [
  'grpc.health.v1.Health',
  'grpc.reflection.v1.ServerReflection',
  'grpc.reflection.v1alpha.ServerReflection',
];

/** The names of the services that a listener lists. */
function listedOver(channel: Client): Promise<readonly string[]> {
  const { path, requestSerialize, responseDeserialize } = definition.serverReflectionInfo;
  const stream = channel.makeBidiStreamRequest<ServerReflectionRequest, ServerReflectionResponse>(
    path,
    requestSerialize,
    responseDeserialize,
    { deadline: Date.now() + hangLimitMs },
  );
  return new Promise<readonly string[]>((resolve, reject) => {
    stream.on('error', reject);
    stream.on('data', ({ messageResponse }: ServerReflectionResponse) => {
      if (messageResponse?.$case === 'listServicesResponse')
        resolve(messageResponse.value.service.map(({ name }) => name));
      else reject(new Error('unexpected response'));
      stream.end();
    });
    stream.write({ host: '', messageRequest: { $case: 'listServices', value: '' } });
  });
}

/** Sends a message that no method can decode. Resolves to false if the server does not know the method. */
function isServed(channel: Client, path: string): Promise<boolean> {
  const bytes = (message: Buffer) => message;
  const call = channel.makeBidiStreamRequest<Buffer, Buffer>(path, bytes, bytes, {
    deadline: Date.now() + hangLimitMs,
  });
  return new Promise((resolve) => {
    call.on('error', () => undefined);
    call.on('status', ({ code, details }: StatusObject) =>
      resolve(code !== status.UNIMPLEMENTED || !details.startsWith('unknown method')),
    );
    call.write(Buffer.from([0x07]));
    call.end();
  });
}

/** Expects that exactly these services, with all of their methods, are served and listed at an address. */
async function expectOffered(
  address: string,
  services: readonly string[],
  tls?: ConnectionTls,
): Promise<void> {
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, await loadDescriptors()));
  const methods = [...registry].flatMap((described) =>
    described.kind === 'service'
      ? described.methods.map(({ name }) => ({ service: described.typeName, name }))
      : [],
  );
  expect(methods.map(({ service }) => service)).to.include.members([...services]);
  const channel = openPeerChannel(address, tls);
  try {
    const served: string[] = [];
    for (const { service, name } of methods)
      if (await isServed(channel, `/${service}/${name}`)) served.push(`${service}/${name}`);
    const expected = methods.filter(({ service }) => services.includes(service));
    expect(served).to.deep.equal(expected.map(({ service, name }) => `${service}/${name}`));
    expect(await listedOver(channel)).to.have.members([...services]);
  } finally {
    channel.close();
  }
}

describe('the services', () => {
  let authority: TestAuthority;
  let protection: { readonly tls: PeerTls; readonly peerTls: PeerTls; readonly access: string };
  before(async () => {
    authority = new TestAuthority();
    const { ca, directory } = authority;
    protection = {
      tls: { ca, ...authority.issue('server', forLoopback).identity },
      peerTls: { ca, ...authority.issue('peer', forPeer()).identity },
      access: join(directory, 'access.json'),
    };
    await writeFile(protection.access, JSON.stringify({ users: {} }));
  });
  after(() => authority.remove());
  const running: { close(): Promise<void> }[] = [];
  afterEach(async () => {
    for (const server of running.splice(0)) await server.close();
  });

  for (const [engine, service] of [
    ['paxos', 'synod.paxos.v1.PaxosPeerService'],
    ['omnipaxos', 'synod.omnipaxos.v1.OmniPaxosPeerService'],
  ] as const) {
    const forPeers = ['synod.peer.v1.PeerService', 'synod.group.v1.GroupService', service];
    const start = async (options: Partial<StartReplicaOptions>) => {
      const replica = await startReplica({
        id: 1,
        peers: [{ id: 1, address: '127.0.0.1:0' }],
        engine,
        ...options,
      });
      running.push(replica);
      return replica;
    };

    it(`of a replica with ${engine} and an address for clients are offered to clients or to peers`, async () => {
      const replica = await start({ listen: '127.0.0.1:0' });
      await expectOffered(replica.address, [...forClients, ...ofEtcd, ...forOperators]);
      await expectOffered(replica.peerAddress, [...forPeers, inspect, ...forOperators]);
    });

    it(`of a replica with ${engine} are all offered at the peer address by default`, async () => {
      const replica = await start({});
      await expectOffered(replica.address, [...forClients, ...ofEtcd, ...forOperators]);
      await expectOffered(replica.peerAddress, [...forPeers, ...forClients, ...ofEtcd, ...forOperators]);
      expect((await fetch(`http://${replica.peerAddress}/version`)).status).to.equal(200);
    });

    for (const option of ['tls', 'peerTls', 'access'] as const) {
      it(`of a replica with ${engine} and the option ${option} are not offered to clients at the peer address`, async () => {
        const replica = await start({ [option]: protection[option] });
        const tls = option === 'peerTls' ? (await openTls(protection, silentLogger)).toPeers : undefined;
        await expectOffered(replica.peerAddress, [...forPeers, inspect, ...forOperators], tls);
        if (tls === undefined) await rejection(fetch(`http://${replica.peerAddress}/version`), TypeError);
      });
    }
  }

  describe('of a server with primary-backup', () => {
    const backup = 'synod.backup.v1.BackupService';
    const start = async (options: (address: string) => Partial<StartPrimaryBackupOptions>) => {
      const address = `127.0.0.1:${(await freePorts(1)).join()}`;
      const views = await startViewService({ address: '127.0.0.1:0' });
      running.push(views);
      await expectOffered(views.address, ['synod.view.v1.ViewService', ...forOperators]);
      const server = await startPrimaryBackup({ address, viewService: views.address, ...options(address) });
      running.unshift(server);
      await expectOffered(server.peerAddress, [backup, inspect, ...forOperators]);
      return server;
    };

    it('are offered to clients or to other servers, if these have an address to listen on', async () => {
      const server = await start((address) => ({ peerListen: peerAddressOf(address) }));
      await expectOffered(server.address, [...forClients, ...forOperators]);
    });

    it('are all offered at its address by default', async () => {
      const server = await start(() => ({}));
      await expectOffered(server.address, [...forClients, backup, ...forOperators]);
    });
  });
});
