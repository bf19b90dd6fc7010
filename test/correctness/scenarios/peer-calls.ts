/**
 * Faults between servers are injected where a call arrives. The sender thus uses the transport of production, and meets real
 * deadlines, statuses and cancellations. The header of a request names its sender, and so its link.
 */
import { ReachRequest } from '../../../gen/synod/paxos/v1/paxos.js';
import type { CallFault, MethodHandler, ServerCall } from '../../../src/grpc-server/call.js';
import { withFault } from '../../../src/grpc-server/fault.js';
import { breakCall } from '../../support/wrapped-call.js';

/** How a new call over a cut link fails: at once, or at its deadline. */
export type CutMode = 'fail-at-once' | 'black-hole';

/** What happens to a call: a cut, a fault of the receiver, or nothing. */
export type Fate = CutMode | CallFault | undefined;

/** Whether the requests of a method have the header of a member. */
export const isPeerMethod = (path: string): boolean =>
  /(PaxosPeerService\/\w+|\.PeerService\/(Hello|PullSnapshot|FindRenewals))$/.test(path);

/** The server that has sent a request, numbered from 0. All requests of peers have their header in the only field of `ReachRequest`. */
export const senderOf = (request: Buffer): number => ReachRequest.decode(request).header!.from - 1;

export const failOverCut = (call: ServerCall, onCancel?: () => void): void =>
  breakCall(call, 'the link is cut', onCancel);

/** Decides the fate of a call with one request when that has arrived. */
export function onArrival(handler: MethodHandler, fateOf: (request: Buffer) => Fate): MethodHandler {
  if (handler.request !== 'single') throw new TypeError('a stream has no single request');
  const handle = (request: Buffer, call: ServerCall): void => {
    const fate = fateOf(request);
    if (fate === 'black-hole') return;
    if (fate === 'fail-at-once') {
      failOverCut(call);
      return;
    }
    const faulty = fate === undefined ? handler : withFault(handler, fate);
    if (faulty.request === 'single') faulty.handle(request, call);
  };
  return { ...handler, handle };
}
