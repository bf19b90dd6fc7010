import { ClusterService, KVService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { etcdMembers } from '../../support/etcd-members.js';
import { callAt } from '../../support/users.js';
import { pack } from './fixture.js';

/** Nothing listens there. */
export const learnerUrls = ['http://127.0.0.1:1', 'http://127.0.0.2:1'];
export const laterEntry = { key: 'after the restore', value: 'value' };

/** A killed member of `synod etcd`, with its files below `member/`, the origin of its restore, and a learner with two peer URLs. */
export async function writeMemberFixture(backup: string, scratch: string, fixture: string): Promise<void> {
  const members = await etcdMembers('synod', scratch, 1);
  try {
    await members.restore(backup, '--skip-hash-check');
    await members.start();
    const call = callAt(members.address);
    await call(ClusterService.memberAdd, { peerURLs: learnerUrls, isLearner: true });
    await call(KVService.put, put(laterEntry.key, laterEntry.value));
  } finally {
    await members.stop();
  }
  await pack(members.directoryOf(0), fixture);
}
