import { divergedError } from './directory/recovery.js';
import type { CheckpointMismatch } from './health/divergence.js';
import { maintainLimits } from './limits.js';
import { countNewQuotas } from './quota-counting.js';
import type { Parts } from './wiring.js';

/** Replays, starts, suspends and closes the parts of a replica, each in the order that they need. */
export class LifeCycle {
  /** Informs the peers of a divergence, because this replica exits before anyone can ask it. */
  #lastHellos: Promise<void> | undefined;

  constructor(private readonly parts: Parts) {
    parts.run.suspended.add(() => this.#suspend());
    parts.run.failed.add(() => void this.close().catch(() => undefined));
    parts.mismatches.add((mismatch) => this.#onMismatch(mismatch));
  }

  /** Applies the recovered log to the state. */
  async replay(): Promise<void> {
    const { settings, trail, engine, recovered } = this.parts;
    const { directory, rebuild } = settings;
    if (directory !== undefined) directory.recovered = { ...directory.recovered, records: [] };
    if (trail !== undefined) await trail.open();
    await engine.replay();
    if (rebuild && recovered?.missingThrough === undefined) await directory?.quarantine.clear();
  }

  start(): void {
    const { admission, helloProtocol, engine, snapshots, diskHealth, phase, run } = this.parts;
    admission.start();
    helloProtocol.start();
    engine.start();
    snapshots.start();
    void diskHealth.watch(helloProtocol, run.closing);
    phase.run().catch(run.fail);
    phase.whenOpen(() => this.#startDuties());
  }

  /** Requests in flight fail with an unknown outcome, queued ones as not executed. */
  async close(): Promise<void> {
    const { run, leaseExpiry, membership, helloProtocol, snapshots, engine, trail } = this.parts;
    const { directory } = this.parts.settings;
    run.beginClosing();
    this.parts.sleep.wake();
    leaseExpiry.close();
    membership.close();
    helloProtocol.close();
    const snapshotsClosed = snapshots.close();
    await engine.log.close();
    await directory?.log.close();
    await snapshotsClosed;
    if (trail !== undefined) await trail.close();
    await directory?.stateFiles.close();
    await directory?.upgrade.close();
    if (this.#lastHellos !== undefined) await this.#lastHellos;
  }

  /** Starts all that proposes commands. The loops end with the signal. */
  #startDuties(): void {
    const { settings, state, registry, helloProtocol, firstRevision, acting, precedence } = this.parts;
    const { log } = this.parts.engine;
    const { closing } = this.parts.run;
    const isServing = this.parts.participation.participates;
    this.parts.leaseExpiry.start();
    this.parts.membership.start();
    void this.#sleepWhenIdle();
    void firstRevision.run(isServing, closing);
    this.parts.upgrade.run().catch(this.parts.run.fail);
    countNewQuotas({ settings, state, log, isActing: () => acting() === registry.me, closing });
    void maintainLimits({ settings, state, registry, helloProtocol, log, isServing, precedence, closing });
  }

  /** Shards have work that the engine does not see. Leases need no rule, because the reads of their clock count as work. */
  async #sleepWhenIdle(): Promise<void> {
    const { sleep, helloProtocol, engine, readiness, registry, settings, group, run } = this.parts;
    while (!run.closing.aborted) {
      await helloProtocol.nextRound();
      const hasShards = group.sharding !== undefined;
      // One missed Hello ends the sleep, so that the checks of health run again before the contact counts as lost.
      const reachesAll =
        registry.activeReplicas(1.5 * settings.helloIntervalMs).length > registry.peers.length;
      const maySleep = engine.isSettled === true && reachesAll && !hasShards && readiness.serving;
      sleep.onRound(maySleep, settings.helloIntervalMs);
    }
  }

  /** Ends agreement and storage, but not the hello protocol. */
  #suspend(): void {
    void this.parts.snapshots.close();
    void this.parts.engine.log.close();
  }

  #onMismatch({ kind, slot }: CheckpointMismatch): void {
    const { settings, helloProtocol, run } = this.parts;
    const { logger, directory } = settings;
    if (kind === 'no-majority') {
      logger.error('divergence-undecided', 'replicas have different states and no majority agrees on one', {
        slot,
      });
      return;
    }
    logger.error('state-diverged', 'state differs from that of a majority', { slot });
    // A checkpoint can be reached in the middle of applying a slot, when no Hello must be created.
    this.#lastHellos = Promise.resolve().then(() => helloProtocol.announce());
    Promise.resolve(directory?.quarantine.set(slot)).then(
      () => run.fail(divergedError(slot)),
      (error: unknown) => run.fail(error),
    );
  }
}
