import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { MonitorOptions } from './monitor.js';

type Report = MonitorOptions['reportViolation'];

/** No replica sends a message that another one refuses as impossible. */
export function checkRefusals(registry: PeerRegistry, report: Report): void {
  if (!registry.refusals.has('garbled')) return;
  const refusals = registry.peers.map((peer) => registry.peer(peer).refusal).filter((why) => why !== '');
  const message = `replica ${registry.me} rejected messages: ${refusals.join('; ')}`;
  report('replicas refuse no message of a healthy peer', message);
}

/**
 * Peers truncate their logs up to the watermark that a replica has sent, so the replica must hold that state on disk (R10).
 * @param durableThrough the last slot that it holds
 */
export function checkDurableDone(
  replica: ReplicaId,
  durableThrough: number | undefined,
  registries: readonly PeerRegistry[],
  report: Report,
): void {
  const through = Math.max(-1, ...registries.map(({ watermarks }) => watermarks.throughOf(replica) ?? -1));
  const durable = durableThrough ?? -1;
  if (durable >= through) return;
  report(
    'truncated slots are durable',
    `replica ${replica} allowed truncation through slot ${through}, but its disk covers only slots through ${durable}`,
  );
}
