import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { queryToWire } from '../../client/store/wire.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { refusedByCluster } from '../member/calls.js';
import { requireFromOwners } from '../shards/all-groups.js';
import type { Terminal } from '../terminal.js';
import type { KeyOrPrefix } from '../../backup/key-states.js';

/** Returns a revision that has all acknowledged writes to some keys, in whichever groups they are. @throws CommandFailure */
export async function presentRevision(
  ranges: readonly KeyOrPrefix[],
  flags: ClientFlags,
  terminal: Terminal,
): Promise<number> {
  let revision = 0;
  for (const keys of ranges) {
    const request = queryToWire({ keys, limit: 1, revision: undefined, keysOnly: true });
    const response = await requireFromOwners(KVService.range, request, flags, terminal);
    if (response instanceof CallError) throw refusedByCluster(response);
    revision = Math.max(revision, Number(response.header?.revision));
  }
  return revision;
}
