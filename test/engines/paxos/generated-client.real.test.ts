import { credentials, type ServiceError } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVServiceClient, type GetResponse, type PutHashResponse } from '../../../gen/synod/kv/v1/kv.js';
import {
  PaxosPeerServiceClient,
  type AcceptResponse,
  type DecideResponse,
  type PrepareResponse,
} from '../../../gen/synod/paxos/v1/paxos.js';
import { Header } from '../../../gen/synod/peer/v1/header.js';
import { skipValue } from '../../../src/engines/paxos/first-round.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const responseOf = <Response>(
  call: (callback: (error: ServiceError | null, response: Response) => void) => void,
) =>
  new Promise<Response>((resolve, reject) =>
    call((error, response) => (error ? reject(error) : resolve(response))),
  );

describe('the generated grpc-js stubs', () => {
  let cluster: LocalCluster;
  let stores: KVServiceClient[];
  let peers: PaxosPeerServiceClient[];

  before(async () => {
    cluster = await startLocalCluster(3, { engine: 'paxos' });
    const insecure = credentials.createInsecure();
    stores = cluster.endpoints.map((address) => new KVServiceClient(address, insecure));
    peers = cluster.replicas.map(({ peerAddress }) => new PaxosPeerServiceClient(peerAddress, insecure));
  });

  after(async () => {
    for (const client of [...stores, ...peers]) client.close();
    await cluster.close();
  });

  const write = (key: string, value: string) => ({ key, value, session: undefined });
  const get = (index: number, key: string) =>
    responseOf<GetResponse>((done) => stores[index]!.get({ key }, done));

  it('call KVService, whose writes all replicas see', async () => {
    expect(await get(0, 'k')).to.deep.equal({ value: '', found: false });
    await responseOf((done) => stores[0]!.put(write('k', 'a'), done));
    await responseOf((done) => stores[1]!.append(write('k', 'bc'), done));
    const hashed = await responseOf<PutHashResponse>((done) => stores[2]!.putHash(write('k', 'd'), done));
    expect(hashed.previousValue).to.equal('abc');
    expect(await get(0, 'k')).to.deep.equal({ value: chainedHash('abc', 'd'), found: true });
  });

  it('choose a value with Prepare, Accept and Decide, and are rejected with a lower ballot', async () => {
    await responseOf((done) => stores[0]!.put(write('first', ''), done));
    const statuses = cluster.replicas.map((replica) => replica.status());
    // The test proposes in the name of the third replica, to the other two.
    const { id, clusterId, incarnation } = statuses[2]!;
    const slot = statuses[0]!.log.max! + 20;
    const value = Buffer.from(skipValue);
    const headerTo = (index: number) => ({
      ...Header.decode(new Uint8Array()),
      protocolVersion: 1,
      clusterId,
      from: id,
      to: statuses[index]!.id,
      incarnation,
    });
    const proposal = (index: number, round: number) => ({
      header: headerTo(index),
      slot,
      ballot: { round, replicaId: id },
    });
    const prepare = async (index: number, round: number) =>
      (await responseOf<PrepareResponse>((done) => peers[index]!.prepare(proposal(index, round), done)))
        .result?.$case;
    const accept = async (index: number, round: number) => {
      const request = { ...proposal(index, round), value, prepare: undefined, chosen: [], skips: [] };
      return (await responseOf<AcceptResponse>((done) => peers[index]!.accept(request, done))).result?.$case;
    };
    const decide = async (index: number) => {
      const request = { header: headerTo(index), slot, value, skipped: [] };
      return (await responseOf<DecideResponse>((done) => peers[index]!.decide(request, done))).result?.$case;
    };

    for (const index of [0, 1]) expect(await prepare(index, 5)).to.equal('promise');
    expect(await prepare(0, 4)).to.equal('reject');
    expect(await accept(0, 4)).to.equal('reject');
    // Both votes arrive together, before a replica can take the slot for a gap and propose in it.
    expect(await Promise.all([accept(0, 5), accept(1, 5)])).to.deep.equal(['acceptOk', 'acceptOk']);
    expect(await Promise.all([decide(0), decide(1)])).to.deep.equal(['decideOk', 'decideOk']);
    expect(await prepare(0, 6)).to.equal('decided');
    await until(
      'all replicas apply the slot',
      hangLimitMs,
      () => cluster.replicas.every((replica) => replica.status().log.applied! >= slot) || undefined,
    );
  });
});
