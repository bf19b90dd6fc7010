import { encodeCommand } from '../../state/parts/command.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { HelloProtocol } from './handshake.js';

export interface StateVersionOptions {
  /** The active version. */
  readonly current: () => number;
  /** The latest version that this software applies. */
  readonly maximum: number;
  readonly registry: Pick<PeerRegistry, 'peers'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello'>;
  readonly log: Pick<ReplicatedLog<unknown>, 'propose'>;
  readonly intervalMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closing: CancelSignal;
}

/**
 * Proposes the latest state version that every member supports (R14), until the latest of this software is active. Every
 * replica does this; raising to an active version has no effect.
 */
export async function raiseStateVersion(options: StateVersionOptions): Promise<void> {
  const { current, maximum, registry, helloProtocol, log, intervalMs, clock, logger, closing } = options;
  while (!closing.aborted && current() < maximum) {
    const supported = registry.peers.map((peer) => helloProtocol.lastHello(peer)?.maximumStateVersion ?? 0);
    const stateVersion = Math.min(maximum, ...supported);
    if (stateVersion > current()) {
      await log
        .propose({ command: encodeCommand({ kind: 'raise-version', stateVersion }), signal: closing })
        .then(
          () =>
            logger.info('state-version-raised', 'raised the state version; all members support it', {
              stateVersion,
            }),
          // Only a leader proposes in some engines. The next round shows whether the version is still to be raised.
          () => undefined,
        );
    }
    await clock.sleep(intervalMs, closing);
  }
}
