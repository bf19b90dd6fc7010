import { ClusterService } from '../../../../gen/etcdserverpb/rpc.js';
import { pathOf } from '../../fuzz/services.js';
import { shuffled } from '../../../correctness/scenarios/random-choices.js';
import { attempt } from '../connection.js';
import { times } from '../draws.js';
import type { Feature, Load } from '../load.js';
import { clientMethods, RequestWriter } from '../requests.js';
import { disarmAlarms } from '../space.js';

/** Methods with many options get more calls. */
const callsPerField = 2;
const messagesPerStream = 8;
const callLimitMs = 30_000;
/** These wait for something that need not happen, so they are cancelled sooner. */
const waitingMethods = ['Watch', 'Observe', 'Lock', 'Campaign', 'Join'];
const waitingLimitMs = 2000;

async function removeMembersAt({ cluster }: Load, address: string): Promise<void> {
  for (const { connection } of cluster.replicas) {
    const listed = await attempt(connection.call(ClusterService.memberList, { linearizable: false }));
    for (const { ID, peerURLs } of listed?.members ?? [])
      if (peerURLs.includes(`http://${address}`))
        await connection.send(ClusterService.memberRemove, { ID }).drainFor(callLimitMs);
  }
}

/** Calls every method with random options, and then undoes what would stop the other features. */
export const methods: Feature = async (load) => {
  const vacantAddress = await load.cluster.reserveAddress();
  const writer = new RequestWriter(load.random, load.data, vacantAddress);
  const calls = (await clientMethods()).flatMap((method) =>
    times(1 + callsPerField * method.input.fields.length, () => method),
  );
  await load.repeat(async () => {
    writer.revision = await load.revision();
    load.verdict.note(`${calls.length} calls of all methods`);
    await load.each(shuffled(calls, load.random), 32, async (method) => {
      const call = load.nextConnection().open(pathOf(method));
      const count = method.methodKind === 'bidi_streaming' ? messagesPerStream : 1;
      for (let index = 0; index < count; index += 1) call.write(writer.request(method.input));
      await call.end().drainFor(waitingMethods.includes(method.name) ? waitingLimitMs : callLimitMs);
    });
    await disarmAlarms(load);
    await removeMembersAt(load, vacantAddress);
  });
};
