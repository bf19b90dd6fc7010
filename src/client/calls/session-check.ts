/**
 * An earlier release ignores the session in the metadata of a write, and would execute each copy. The replica must therefore announce
 * its state version on each new connection, and again before any copy, because a proxy keeps the connection when its servers change.
 */
import type { Call, CallOptions } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import { withDeadline } from '../../runtime/abort.js';
import type { Clock } from '../../runtime/clock.js';
import { stateVersionOf } from '../../state/versions.js';
import { throwNotExecuted } from '../etcd/errors.js';
import { shortenedBy } from '../etcd/operations.js';
import { noResponse, shortestProbeMs } from '../etcd/product-switch.js';
import type { Description, StoreConnection } from '../store/requests.js';

export const takesSessions = ({ stateVersion }: Description): boolean =>
  stateVersionOf(stateVersion).hasSessionMetadata;

/** A state version never falls, so the cluster that had the session is gone. */
const replaced = (): CallError =>
  new CallError({
    code: 'FAILED_PRECONDITION',
    reason: 'SESSION_EXPIRED',
    message: 'a cluster with an earlier state version has replaced that of the session',
  });

/** @param onceDisconnected calls its argument when the present connection has ended */
export function withSessionCheck(
  store: StoreConnection,
  clock: Clock,
  onceDisconnected: (listener: () => void) => void,
): StoreConnection {
  let isConfirmed = false;
  let asking: Promise<Description> | undefined;
  const describe: StoreConnection['describe'] = async (request, options) => {
    const description = await store.describe(request, options);
    const wasConfirmed = isConfirmed;
    isConfirmed = takesSessions(description);
    if (isConfirmed && !wasConfirmed) onceDisconnected(() => (isConfirmed = false));
    return description;
  };
  /** Returns the options for the rest of the attempt. */
  const confirm = async (options: CallOptions): Promise<CallOptions> => {
    const [{ timeoutMs, signal, clusterId }, startMs] = [options, clock.now()];
    const shared = {
      timeoutMs: Math.max(timeoutMs, shortestProbeMs),
      ...(clusterId !== undefined && { clusterId }),
    };
    asking ??= describe({ wantsHistoryId: false }, shared)
      .catch(throwNotExecuted)
      .finally(() => (asking = undefined));
    const description = await withDeadline(
      asking,
      { clock, deadlineMs: startMs + timeoutMs, signal },
      noResponse,
    );
    if (!takesSessions(description)) throw replaced();
    return shortenedBy(clock.now() - startMs, options);
  };
  const checked =
    <Sent, Received>(write: Call<Sent, Received>): Call<Sent, Received> =>
    (request, options) =>
      options.session === undefined || (isConfirmed && options.mayHaveExecuted !== true)
        ? write(request, options)
        : confirm(options).then((rest) => write(request, rest));
  return {
    ...store,
    describe,
    transact: checked(store.transact),
    grantLease: checked(store.grantLease),
    revokeLease: checked(store.revokeLease),
  };
}
