import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import type { MethodTable } from '../../../src/api/table.js';
import type { Cancellation } from '../../../src/runtime/cancellation.js';
import { contextOf } from './etcd-api.js';

const name = Buffer.from('name');

/** The two ways to claim the lock `name`. */
export const methods = {
  Lock: (table: MethodTable, lease: bigint, signal: Cancellation): Promise<unknown> =>
    table.call(LockService.lock, { name, lease }, contextOf({}, signal)),
  Campaign: (table: MethodTable, lease: bigint, signal: Cancellation): Promise<unknown> =>
    table.call(ElectionService.campaign, { name, lease, value: name }, contextOf({}, signal)),
};
