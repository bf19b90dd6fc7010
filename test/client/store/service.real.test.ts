import { expect } from 'chai';
import { WatchResponse, WatchService } from '../../../gen/etcdserverpb/rpc.js';
import { storeOver, transportOver } from '../../../src/client/store/service.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { rejection } from '../../support/rejection.js';
import { serve } from '../../support/served.js';
import { serveStream } from '../../support/serve-stream.js';

const refusal = new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: 'no leader' });

describe('the connection to a versioned store', () => {
  it('asks a replica without a leader to end a watch, which would be silent there', async () => {
    const server = await serve((opened) =>
      serveStream(opened, WatchService.watch, (_send, { call, end }) => {
        if (call.metadata.get('hasleader') === 'true') end(refusal);
        return { onMessage: () => undefined, onHalfClose: () => Promise.resolve() };
      }),
    );
    const { signal } = new AbortController();
    const watch = storeOver(transportOver(server.channel)).watch({ keys: 'k', fromRevision: 1 }, { signal });
    const next = watch[Symbol.asyncIterator]().next();
    expect(await rejection(next, CallError)).to.include({ code: 'UNAVAILABLE' });
    await server.close();
  });

  it('passes on the progress of a watch, from which it can resume after a compaction', async () => {
    const response = (revision: bigint, created: boolean): WatchResponse => ({
      ...WatchResponse.decode(new Uint8Array()),
      ...{ created, header: { clusterId: 1n, memberId: 1n, revision, raftTerm: 1n } },
    });
    const server = await serve((opened) =>
      serveStream(opened, WatchService.watch, (send) => ({
        onMessage: ({ requestUnion }) => {
          const isRequested = requestUnion?.$case === 'createRequest' && requestUnion.value.progressNotify;
          send(response(5n, true));
          if (isRequested) send(response(9n, false));
        },
        onHalfClose: () => new Promise(() => undefined),
      })),
    );
    const ending = new AbortController();
    const watch = storeOver(transportOver(server.channel)).watch({ keys: 'k', fromRevision: 1 }, ending);
    const next = await watch[Symbol.asyncIterator]().next();
    expect(next).to.deep.equal({ done: false, value: { changes: [], revision: 9 } });
    ending.abort();
    await server.close();
  });
});
