import { Server, ServerCredentials, type handleBidiStreamingCall, type handleUnaryCall } from '@grpc/grpc-js';
import { expect } from 'chai';
import { promisify } from 'node:util';
import {
  ClusterService,
  KVService,
  ResponseHeader,
  WatchResponse,
  WatchService,
} from '../../gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../gen/mvccpb/kv.js';
import { Clerk, ClerkError } from '../../src/client/index.js';
import { responseLimitBytes } from '../../src/rpc/channel.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

const noBytes = Buffer.alloc(0);
const header = { ...ResponseHeader.decode(noBytes), clusterId: 1n, revision: 1n };

// A real etcd shows these only with a certain timing; see test/external/interop/clerk.
describe('a clerk at a member of etcd', () => {
  let server: Server;
  let clerk: Clerk;
  /** The calls that a member without a leader would have rejected. */
  let leaderCalls: string[];
  let unfragmentedCount: number;

  const responding =
    (fields: object): handleUnaryCall<unknown, object> =>
    (call, respond) => {
      if (call.metadata.get('hasleader').length > 0) leaderCalls.push(call.getPath());
      respond(null, { header, ...fields });
    };

  const watch: handleBidiStreamingCall<unknown, WatchResponse> = (call) => {
    const response = { ...WatchResponse.decode(noBytes), header };
    const value = Buffer.alloc(unfragmentedCount-- > 0 ? responseLimitBytes : 1);
    const kv = { ...KeyValue.decode(noBytes), key: Buffer.from('key'), value, modRevision: 2n, version: 1n };
    call.write({ ...response, created: true });
    call.write({ ...response, events: [{ type: 0, kv, prevKv: undefined }] });
  };

  async function firstChange() {
    for await (const { kind } of await clerk.watch('key')) return kind;
    return undefined;
  }

  beforeEach(async () => {
    leaderCalls = [];
    server = new Server();
    server.addService(ClusterService, { memberList: responding({ members: [] }) });
    server.addService(KVService, { range: responding({ kvs: [], more: false, count: 0n }) });
    server.addService(WatchService, { watch });
    const port = await promisify(server.bindAsync.bind(server))(
      '127.0.0.1:0',
      ServerCredentials.createInsecure(),
    );
    clerk = new Clerk({ endpoints: [`127.0.0.1:${port}`], timeoutMs: hangLimitMs });
  });
  afterEach(async () => {
    await clerk.close();
    server.forceShutdown();
  });

  it('requires a leader only for a linearizable read', async () => {
    await clerk.entry('key', { serializable: true });
    expect(leaderCalls).to.deep.equal([]);
    await clerk.entry('key');
    expect(leaderCalls).to.include(KVService.range.path);
  });

  it('resumes a watch after a long response without fragments', async () => {
    unfragmentedCount = 1;
    expect(await firstChange()).to.equal('put');
  });

  it('ends a watch whose response is always too long, and still resumes another', async () => {
    unfragmentedCount = Infinity;
    expect((await rejection(firstChange(), ClerkError)).message).to.include('larger than max');
    unfragmentedCount = 1;
    expect(await firstChange()).to.equal('put');
  });
});
