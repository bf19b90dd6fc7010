// Stands in for server/join.ts, which uses gRPC and the real clock. The member that is asked runs the production code.

import { DirectoryMismatch, type DirectoryIdentity } from '../../../src/replica/directory/identity.js';
import { RemovedFromCluster } from '../../../src/replica/membership/admission.js';
import type { JoinRequest } from '../../../src/replica/membership/join-wire.js';
import type { JoinedCluster } from '../../../src/replica/membership/operations.js';
import type { Replica } from '../../../src/replica/replica.js';
import type { CallError } from '../../../src/rpc/call-error.js';
import type { CancelSignal } from '../../../src/runtime/cancellation.js';
import type { Clock } from '../../../src/runtime/clock.js';

export class JoinFailure extends Error {}

export interface Members {
  readonly endpoints: readonly string[];
  readonly ask: (endpoint: string, request: JoinRequest) => Promise<JoinedCluster>;
  readonly clock: Clock;
}

export async function handleJoin(replica: Replica, request: JoinRequest, signal: CancelSignal) {
  const { memberOperations } = replica;
  const known = request.joined && memberOperations.rejoin(request.joined);
  memberOperations.requireFreeAddress(request.directory, request.address);
  return known ?? (await memberOperations.join(request.directory, request.address, signal));
}

/** Returns undefined if no member has answered. */
async function askAll({ endpoints, ask }: Members, request: JoinRequest) {
  for (const endpoint of endpoints) {
    try {
      return await ask(endpoint, request);
    } catch (error) {
      const { reason, message } = error as CallError;
      if (reason === 'MEMBER_REMOVED') throw new RemovedFromCluster(message);
      if (reason === 'WRONG_CLUSTER') throw new DirectoryMismatch(message);
      if (reason === 'MEMBERS_REFUSED') throw new JoinFailure(message);
      if (reason === 'MEMBERS_NOT_READY') return 'postponed';
    }
  }
  return undefined;
}

export async function join(
  members: Members,
  request: JoinRequest,
  found: DirectoryIdentity | undefined,
): Promise<JoinedCluster> {
  const { clock } = members;
  for (const endMs = clock.now() + 10_000; clock.now() < endMs;) {
    const cluster = (await askAll(members, request)) ?? (found && { ...found, founders: found.members });
    if (typeof cluster !== 'object') {
      await clock.sleep(200);
      continue;
    }
    const others = cluster.members.filter(({ id }) => id !== cluster.replica);
    const all = [...others, { id: cluster.replica, address: request.address }];
    return { ...cluster, members: all.sort((one, other) => one.id - other.id) };
  }
  throw new JoinFailure('no member has admitted the replica');
}

/** Ends with the process. */
export async function searchMembers({ endpoints, ask, clock }: Members, { registry, fail }: Replica) {
  const { me, clusterId, incarnation: directory } = registry;
  const request = { directory, address: registry.addressOf(me), joined: { replica: me, clusterId } };
  for (let attempt = 0; ; attempt += 1) {
    await clock.sleep(1000);
    if (registry.countActive(2000) === registry.epochs.current.voters.length) continue;
    await ask(endpoints[attempt % endpoints.length]!, request).then(
      ({ members }) => {
        for (const member of members) registry.addProvisional(member);
        registry.suggestAddresses('configuration', members);
      },
      (error: unknown) => {
        const { reason, message } = error as CallError;
        if (reason === 'MEMBER_REMOVED') fail(new RemovedFromCluster(message));
      },
    );
  }
}
