// Several client libraries never watch again after a lost connection, so by default an idle one outlasts an outage of five minutes.

import type { Socket } from 'node:net';
import type { LivenessLimits } from '../grpc-server/liveness.js';

export type KeepAlive = Pick<LivenessLimits, 'pingAfterMs' | 'pingTimeoutMs'>;

/** The timeout also covers the two minutes that TCP can wait after the outage before it retransmits a ping. */
export const clientKeepAlive: KeepAlive = { pingAfterMs: 60_000, pingTimeoutMs: 600_000 };

const probeIntervalMs = 30_000;

/** Lets TCP detect that the other side is gone, on a connection without pings. */
export function probeWhenIdle(socket: Socket): Socket {
  const { pingAfterMs, pingTimeoutMs } = clientKeepAlive;
  return socket.setKeepAlive(true, pingAfterMs, probeIntervalMs, pingTimeoutMs / probeIntervalMs);
}
