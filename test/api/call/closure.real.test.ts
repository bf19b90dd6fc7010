import { Metadata } from '@grpc/grpc-js';
import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { LeaseService, WatchService } from '../../../gen/etcdserverpb/rpc.js';
import { ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import type { Call } from '../../../src/api/call/call.js';
import { Closure } from '../../../src/api/call/closure.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { duplexCall, openQuietChannel, streamCall } from '../../../src/rpc/channel.js';
import { Listeners } from '../../../src/runtime/events.js';
import { initialAdministration } from '../../../src/state/administration.js';
import { importStepToWire } from '../../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import { watchOfData } from '../../system/stress/features/watches.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { failure } from '../etcd/etcd-client.js';

describe('a store that closes', () => {
  it('ends a call that begins to wait afterwards', async () => {
    const administration = { ...initialAdministration, freeze: { alarmId: '1' } };
    const closure = new Closure({ administration, stateChanged: new Listeners() }, () => true);
    const waiting = closure.race({} as Call, sleep(1000));
    expect((await rejection(waiting, CallError)).message).to.include('has frozen it');
  });

  it('ends watches and observers at a freeze, and waiting candidates at the handover', async () => {
    const cluster = await startLocalCluster(1);
    const channel = openQuietChannel(parseAddress(cluster.endpoints[0]!));
    const call = callAt(cluster.endpoints[0]!);
    const send = (action: ImportAction) =>
      call(ImportServiceService.apply, {
        step: importStepToWire({ kind: 'import', run: 'run', number: 1, action }),
      });
    try {
      const name = Buffer.from('election');
      for (const ID of [1n, 2n]) await call(LeaseService.leaseGrant, { ID, TTL: 600n });
      await call(ElectionService.campaign, { name, lease: 1n, value: name });
      const candidate = failure(call(ElectionService.campaign, { name, lease: 2n, value: name }));
      await until(
        'the candidate waits',
        hangLimitMs,
        () => cluster.replicas[0]!.status().keyCount === 2 || undefined,
      );
      const streams = [
        duplexCall(channel, WatchService.watch, [watchOfData({})], new Metadata(), undefined),
        streamCall(channel, ElectionService.observe)({ name }, { signal: new AbortController().signal }),
      ];
      for (const stream of streams) await stream[Symbol.asyncIterator]().next();
      await send({ kind: 'freeze', alarmId: '1' });
      for (const stream of streams)
        expect((await rejection(stream[Symbol.asyncIterator]().next(), CallError)).message).to.include(
          'has frozen it',
        );
      await send({ kind: 'hand-over', alarmId: '1', successorClusterId: '2' });
      expect(await candidate).to.include('handed over');
    } finally {
      channel.close();
      await cluster.close();
    }
  });
});
