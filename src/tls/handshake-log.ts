import type { Clock } from '../runtime/clock.js';
import { EventLimit } from '../runtime/event-limit.js';
import type { Logger } from '../runtime/logger.js';

export type FailureKind = 'certificate' | 'plain-text' | 'timeout' | 'protocol';

/** Logs failed handshakes. Any host can cause them at any rate, so each kind of failure has a limit. */
export class HandshakeLog {
  private readonly limit: EventLimit;

  constructor(
    clock: Clock,
    private readonly logger: Logger,
  ) {
    this.limit = new EventLimit(() => clock.now());
  }

  failed(kind: FailureKind, reason: string, remote: string): void {
    const admission = this.limit.admit(kind);
    if (admission === undefined) return;
    this.logger.warn('tls-handshake-failed', `TLS connection refused: ${reason}`, {
      remote,
      ...(admission.skipped !== undefined && { suppressed: admission.skipped }),
    });
  }
}
