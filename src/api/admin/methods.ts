import {
  InspectServiceService as inspection,
  type GetStatusRequest,
  type GetStatusResponse,
} from '../../../gen/synod/inspect/v1/inspect.js';
import { MembersServiceService as members } from '../../../gen/synod/members/v1/members.js';
import { SnapshotServiceService as snapshots } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { joinAddressFromWire } from '../../replica/membership/join-wire.js';
import { logCallError, wrongCluster } from '../../replica/requests/call-errors.js';
import type { ReadAllGroups, ServiceBackend, VotingBackend } from '../../replica/service-backend.js';
import { replicaId, type ReplicaId } from '../../replicated-log/ids.js';
import { chunkToWire } from '../../replicated-log/wire.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { callerOf } from '../call/caller.js';
import type { Traits } from '../call/context.js';
import { notOffered } from '../call/errors.js';
import { checkCopyAccess } from '../call/permissions.js';
import { untimed } from '../call/untimed.js';
import { responseStream, unary, type Method } from '../call/method.js';
import { note } from '../call/trail-events.js';
import type { BackupTurns } from './backup-turns.js';

const forAdmins: Traits = { permission: 'admin', toError: logCallError };

const checkedIds = (ids: readonly number[]): ReplicaId[] =>
  parseField(() => [...new Set(ids)].map(replicaId));

/** The methods of `SnapshotService` and `MembersService`. */
export function adminMethods(
  replica: Pick<ServiceBackend, 'save' | 'voting' | 'administration'>,
  backups?: BackupTurns,
  readAll?: ReadAllGroups,
): Method[] {
  const operations = (): VotingBackend['memberOperations'] => {
    if (replica.voting !== undefined) return replica.voting.memberOperations;
    throw new CallError({
      code: 'UNIMPLEMENTED',
      reason: 'NOT_AVAILABLE',
      message:
        'the view service adds and removes servers automatically: start a server with `synod serve --view-service`',
    });
  };
  return [
    responseStream(
      snapshots.save,
      { ...forAdmins, recheck: 'before-response' },
      async function* (_request, call) {
        note('download', call);
        const chunks = replica.save(call.signal, readAll);
        for await (const { through, chunk } of backups?.run(chunks, call) ?? chunks) {
          // The chunks are no newer than this state.
          checkCopyAccess(call, replica.administration);
          yield { through, chunk: chunkToWire(chunk) };
        }
      },
    ),
    unary(members.change, forAdmins, async ({ add, remove, returnWhenAccepted }, call) => {
      const change = { add: checkedIds(add), remove: checkedIds(remove) };
      const operation = returnWhenAccepted === true ? 'begin' : 'change';
      const epoch = await untimed(call, () => operations()[operation](change, call.signal, callerOf(call)));
      return { epoch: epoch.number, firstSlot: epoch.firstSlot, voters: [...epoch.voters] };
    }),
    unary(members.reserve, forAdmins, async ({ peerAddress }, call) => {
      const address = parseField(() => joinAddressFromWire(peerAddress));
      checkCopyAccess(call, replica.administration);
      return { id: await operations().reserve(address, call.signal, callerOf(call)) };
    }),
    unary(members.setPolicy, forAdmins, async ({ replaceAfterMs }, call) => {
      await operations().setPolicy(replaceAfterMs, call.signal, callerOf(call));
      return {};
    }),
    unary(members.finishUpgrade, forAdmins, async ({ clusterId, dryRun }, call) => {
      if (replica.voting === undefined) throw notOffered('this engine never raises its state version');
      const { upgrade, identity } = replica.voting;
      if (clusterId !== '' && clusterId !== identity.clusterId)
        throw wrongCluster(identity.clusterId, clusterId);
      const { before, after } = await untimed(call, () =>
        upgrade.finish(dryRun, call.signal, callerOf(call)),
      );
      return { previousStateVersion: before, stateVersion: after };
    }),
  ];
}

/** The method of `InspectService`. Any user may call it, because the status contains no keys and no values. */
export const statusMethod = (status: (request: GetStatusRequest) => GetStatusResponse): Method =>
  unary(inspection.getStatus, { permission: 'user', explainsRefusal: true }, (request, call) => {
    const readsAll = call.access?.readsAllKeys(call) ?? true;
    return readsAll ? status(request) : { ...status(request), keyCount: 0, keyCountHidden: true };
  });
