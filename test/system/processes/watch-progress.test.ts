import { expect } from 'chai';
import type { WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, put } from '../../api/etcd/etcd-client.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';

describe('synod serve --watch-progress-notify-interval', () => {
  afterEach(killCommands);

  it('sets how often an idle watch is notified of the revision', async () => {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const flags = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--in-memory'];
    const serve = new RunningCommand(['serve', ...flags, '--watch-progress-notify-interval', '5ms']);
    await serve.printed('stderr', /serving clients/);
    const client = new EtcdClient(address);
    const { header } = await client.put(put('busy', 'value'));
    const responses: WatchResponse[] = [];
    const stream = client.watch().on('error', () => undefined);
    stream.on('data', (response: WatchResponse) => responses.push(response));
    const value = {
      ...{ key: Buffer.from('idle'), rangeEnd: Buffer.alloc(0), startRevision: 0n, progressNotify: true },
      ...{ filters: [], prevKv: false, watchId: 0n, fragment: false },
    };
    stream.write({ requestUnion: { $case: 'createRequest', value } });
    // At the default interval, these would take longer than any test may.
    const last = await until('200 notifications', hangLimitMs, () => responses[200]);
    stream.cancel();
    client.close();
    expect([last.header?.revision, last.events]).to.deep.equal([header?.revision, []]);
  });
});
