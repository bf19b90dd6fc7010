import { MembersServiceService as definition } from '../../../gen/synod/members/v1/members.js';
import { invalidArgument } from '../../replica/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { replicaId, type ReplicaId } from '../../replicated-log/ids.js';
import { CallError } from '../../rpc/call-error.js';
import { serveUnary, type HandlerHooks } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import { errorMessage } from '../../runtime/errors.js';

const namedByViewService = (): CallError =>
  new CallError({
    code: 'UNIMPLEMENTED',
    reason: 'NOT_AVAILABLE',
    message:
      'the view service takes servers in and out by itself: start a server with `synod serve --view-service`',
  });

/** Serves `synod.members.v1.MembersService`. */
export function serveMembers(
  server: Server,
  operations: ServiceBackend['memberOperations'],
  hooks: HandlerHooks,
): void {
  serveUnary(
    server,
    definition.change,
    async ({ add, remove }, { signal }) => {
      if (operations === undefined) throw namedByViewService();
      const { number, firstSlot, voters } = await operations.change(
        { add: checkedIds(add), remove: checkedIds(remove) },
        signal,
      );
      return { epoch: number, firstSlot, voters: [...voters] };
    },
    hooks,
  );
  serveUnary(
    server,
    definition.setPolicy,
    async ({ replaceAfterMs }, { signal }) => {
      if (operations === undefined) throw namedByViewService();
      await operations.setPolicy(replaceAfterMs, signal);
      return {};
    },
    hooks,
  );
}

/** @throws CallError */
function checkedIds(ids: readonly number[]): ReplicaId[] {
  try {
    return [...new Set(ids)].map(replicaId);
  } catch (error) {
    throw invalidArgument('BAD_REQUEST', errorMessage(error));
  }
}
