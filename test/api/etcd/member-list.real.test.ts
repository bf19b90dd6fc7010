import { expect } from 'chai';
import { memberListCall, transportOver } from '../../../src/client/store/service.js';
import { startReplica, type RunningReplica } from '../../../src/index.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { openChannel } from '../../../src/rpc/channel.js';
import { freePorts } from '../../support/free-ports.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { EtcdClient } from './etcd-client.js';

describe('the members of a cluster without a majority', () => {
  let replica: RunningReplica;

  before(async () => {
    const peers = (await freePorts(3)).map((port, index) => ({
      id: index + 1,
      address: `127.0.0.1:${port}`,
    }));
    replica = await startReplica({ id: 1, peers, clusterId: 'red' });
  });
  after(() => replica.close());

  it('are listed, unless the list must contain every change that has ended', async () => {
    const client = new EtcdClient(replica.address);
    const { members } = await client.memberList({ linearizable: false });
    expect(members.map(({ clientURLs }) => clientURLs)).to.deep.equal([
      [`http://${replica.address}`],
      [],
      [],
    ]);
    client.close();
    const channel = openChannel(parseAddress(replica.address));
    const list = memberListCall(transportOver(channel));
    expect(await rejection(list(undefined, { timeoutMs: 500 }), CallError))
      .to.have.property('code')
      .that.matches(/^(UNAVAILABLE|DEADLINE_EXCEEDED)$/);
    const elsewhere = list(undefined, { timeoutMs: hangLimitMs, clusterId: 'blue' });
    expect(await rejection(elsewhere, CallError)).to.include({ reason: 'WRONG_CLUSTER', clusterId: 'red' });
    channel.close();
  });
});
