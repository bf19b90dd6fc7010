import { credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { PaxosPeerServiceClient, type PrepareResponse } from '../../../gen/synod/paxos/v1/paxos.js';
import { Header } from '../../../gen/synod/peer/v1/header.js';
import { put } from '../../api/etcd/etcd-client.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { callAt } from '../../support/users.js';

describe('the generated PaxosPeerServiceClient', () => {
  it('gets a promise from a real replica, which then rejects a lower ballot', async () => {
    const cluster = await startLocalCluster(3, { engine: 'paxos' });
    const client = new PaxosPeerServiceClient(cluster.replicas[0]!.peerAddress, credentials.createInsecure());
    try {
      await callAt(cluster.endpoints[0]!)(KVService.put, put('first', ''));
      const [receiver, sender] = cluster.replicas.map((replica) => replica.status());
      const header = {
        ...Header.decode(new Uint8Array()),
        protocolVersion: 1,
        clusterId: receiver!.clusterId,
        from: sender!.id,
        to: receiver!.id,
        incarnation: sender!.incarnation,
      };
      const prepare = (round: number) =>
        new Promise<PrepareResponse>((resolve, reject) => {
          const request = { header, slot: receiver!.log.max! + 20, ballot: { round, replicaId: sender!.id } };
          client.prepare(request, (error, response) => (error ? reject(error) : resolve(response)));
        });
      expect((await prepare(5)).result?.$case).to.equal('promise');
      expect((await prepare(4)).result?.$case).to.equal('reject');
    } finally {
      client.close();
      await cluster.close();
    }
  });
});
