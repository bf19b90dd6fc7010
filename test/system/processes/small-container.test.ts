import { expect } from 'chai';
import { KVService, WatchCreateRequest, WatchResponse, WatchService } from '../../../gen/etcdserverpb/rpc.js';
import { highestRequestLimits } from '../../../src/state/limits.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { base64, httpClient } from '../../gateway/http-client.js';
import { attempt } from '../stress/connection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { LoneReplica } from './lone-replica.js';

describe('a replica in a container of 512 MiB', () => {
  let replica: LoneReplica;
  before(async () => {
    replica = await LoneReplica.start(['--max-request-bytes', String(highestRequestLimits.bytes)], {
      NODE_OPTIONS: `--import ${import.meta.resolve('../stress/container.js')}`,
    });
  });
  after(() => replica.close());

  it('serves a request of the largest size, although that exceeds several of its pools', async () => {
    const value = 'v'.repeat(highestRequestLimits.bytes - 1024);
    const client = replica.connect();
    const { header } = await until('the raised limit applies', hangLimitMs, () =>
      attempt(client.call(KVService.put, put('key', value))),
    );
    expect((await client.call(KVService.range, range('key'))).kvs[0]?.value).to.have.lengthOf(value.length);

    const gateway = httpClient(replica.address);
    const { body } = await gateway.call('/v3/kv/put', {
      key: base64('key'),
      value: base64(value),
      prev_kv: true,
    });
    expect(JSON.stringify(body).length).to.be.above(value.length);

    const start = { key: Buffer.from('key'), startRevision: header!.revision };
    const created = { ...WatchCreateRequest.decode(Buffer.alloc(0)), ...start };
    const watch = client.send(WatchService.watch, {
      requestUnion: { $case: 'createRequest', value: created },
    });
    const messages = watch.messages();
    await messages.next();
    const { events } = WatchResponse.decode((await messages.next()).value as Buffer);
    expect(events[0]?.kv?.value).to.have.lengthOf(value.length);
  });
});
