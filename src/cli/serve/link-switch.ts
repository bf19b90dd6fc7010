import { InterceptingCall, Metadata, status, type Interceptor } from '@grpc/grpc-js';
import type { ParentProcess } from '../terminal.js';
import { parseDevMessage } from './ipc.js';

const details = 'synod dev has cut the link';
const ignore = () => undefined;

/** A call that fails without the channel. grpc-js would still send one that is cancelled in the turn of its start. */
const unsentCall = (): InterceptingCall =>
  new InterceptingCall({
    start: (_metadata, listener) =>
      setImmediate(() =>
        listener?.onReceiveStatus?.({ code: status.UNAVAILABLE, details, metadata: new Metadata() }),
      ),
    cancelWithStatus: ignore,
    sendMessageWithContext: ignore,
    sendMessage: ignore,
    startRead: ignore,
    halfClose: ignore,
    getPeer: () => '',
    getAuthContext: () => null,
  });

/**
 * Fails all calls to the peers that `synod dev` names, also the running ones. `dev` cuts a link by a message to both ends. No
 * network request can reach this switch.
 */
export function linkSwitch(parent: Pick<ParentProcess, 'onMessage'>): (peer: number) => Interceptor[] {
  let cutPeers: readonly number[] = [];
  const running = new Map<InterceptingCall, number>();
  parent.onMessage((value) => {
    cutPeers = parseDevMessage(value)?.peers ?? cutPeers;
    for (const [call, peer] of running)
      if (cutPeers.includes(peer)) call.cancelWithStatus(status.UNAVAILABLE, details);
  });
  return (peer) => [
    (options, nextCall) => {
      if (cutPeers.includes(peer)) return unsentCall();
      const call: InterceptingCall = new InterceptingCall(nextCall(options), {
        start: (metadata, _listener, next) => {
          running.set(call, peer);
          next(metadata, {
            onReceiveStatus: (received, pass) => {
              running.delete(call);
              pass(received);
            },
          });
        },
      });
      return call;
    },
  ];
}
