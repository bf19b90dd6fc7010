/**
 * Reports the start of a server to systemd, as sd_notify(3) describes. `systemctl restart` returns at that report, and a rolling restart
 * then stops the next replica, so a replica is ready only when it serves. Until then it extends the unit's timeout, because killing it
 * would not bring its peers back. The messages come from the main process, since by default systemd ignores all others.
 */
import { realClock } from '../../nodejs/clock.js';
import { sendUnixDatagram } from '../../nodejs/unix-datagram.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import { printable } from '../../runtime/printable.js';
import type { Waiting } from '../../replica/membership/seat-start.js';
import type { SeatedReplica } from '../../server/seats/start.js';
import type { VotingReplica } from '../../server/start-replica.js';

export interface Readiness {
  readonly isReady: () => boolean;
  /** What the server waits for. `systemctl status` shows it. */
  readonly reason: () => string;
}

const starting: Readiness = { isReady: () => false, reason: () => 'starting' };
const listening: Readiness = { isReady: () => true, reason: () => '' };

/** The first members of a new cluster cannot serve yet. They count as ready, so that the members can be started in turn. */
export const replicaReadiness = (replica: VotingReplica): Readiness => ({
  isReady: () => replica.serving || replica.awaitsFounders(),
  reason: () => replica.status().trouble,
});

/** As `replicaReadiness`, for a process with `--auto-join` that has no replica yet. */
export const waitingReadiness = ({ awaitsFounders, reason }: Waiting): Readiness => ({
  isReady: () => awaitsFounders,
  reason: () => reason,
});

/** The next machine may be restarted as soon as this one is ready, so it must vote. */
export const seatReadiness = (replica: SeatedReplica): Readiness => ({
  isReady: () => replica.isSeated() && replicaReadiness(replica).isReady(),
  reason: () => replica.status().trouble || 'not a voter yet',
});

const pollMs = 50;
const progressIntervalMs = 1000;
/** systemd still ends a start during which the process hangs for so long. */
const extensionMicroseconds = 5 * 60 * 1e6;
/** systemd drops a message of more than 4,096 bytes. */
const statusLimitCharacters = 1000;

export class StartNotifier {
  #readiness = starting;
  #nextProgressMs = -Infinity;
  #timer: Timer | undefined;
  #hasWarned = false;

  constructor(
    private readonly send: (message: string) => void,
    private readonly clock: Clock,
    private readonly logger: Logger,
  ) {}

  /** Reports the progress until the server is ready, or `stop` is called. */
  start(): void {
    this.#poll();
  }

  /** Without `readiness`, the server is ready now. */
  onListening(readiness = listening): void {
    this.#readiness = readiness;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #poll(): void {
    const isReady = this.#readiness.isReady();
    if (isReady && this.#trySend('READY=1\nSTATUS=')) return;
    if (!isReady && this.clock.now() >= this.#nextProgressMs) this.#reportProgress();
    this.#timer = this.clock.timer(isReady ? progressIntervalMs : pollMs, () => this.#poll());
  }

  #reportProgress(): void {
    this.#nextProgressMs = this.clock.now() + progressIntervalMs;
    // The reason can quote a peer, and a line break in it would begin another assignment.
    const status = printable(this.#readiness.reason()).slice(0, statusLimitCharacters);
    this.#trySend(`EXTEND_TIMEOUT_USEC=${extensionMicroseconds}\nSTATUS=${status}`);
  }

  #trySend(message: string): boolean {
    try {
      this.send(message);
      return true;
    } catch (error) {
      if (!this.#hasWarned)
        this.logger.warn(
          'notify-failed',
          'cannot notify systemd; retrying. If the start of the unit does not complete, set Type=exec in it',
          { error: errorMessage(error) },
        );
      this.#hasWarned = true;
      return false;
    }
  }
}

/** Returns undefined unless systemd expects notifications. */
export function systemdNotifier(logger: Logger): StartNotifier | undefined {
  const path = process.env['NOTIFY_SOCKET'];
  if (!path) return undefined;
  return new StartNotifier((message) => sendUnixDatagram(path, message), realClock, logger);
}
