/**
 * A trial keeps a copy of etcd current for as long as it runs, and only reads etcd. It works in attempts, each of which claims the copy.
 * Any failure ends an attempt, and the next one continues with what Synod has, so an outage and a restart take the same path.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ApplyResponse, Proof } from '../../gen/synod/admin/v1/admin.js';
import type { CallCode } from '../rpc/call-error.js';
import { hasChangedOver, isFencing } from '../state/messages/changeover.js';
import { checkTwoClusters } from './addresses.js';
import { compareKeys } from './compare.js';
import { Copy, importStateOf, isRestricted, type MigrationOptions } from './copy.js';
import { MigrationError, Mismatch, Refusal, withOwnSignal, type Endpoints } from './endpoints.js';
import { checkNotFrozen, otherSource, targetObstacle } from './target.js';
import { clusterIdOf, clustersAt } from './reads.js';

export interface TrialOptions extends MigrationOptions {
  readonly proofIntervalMs: number;
  readonly onNote: (text: string) => void;
}

const refusalCodes: readonly (CallCode | undefined)[] = [
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'INVALID_ARGUMENT',
  'UNIMPLEMENTED',
];

/** Each round costs etcd a few reads, and one entry of its log for the status of its authentication. */
const roundMs = 1000;
const reportIntervalMs = 1500;
/** Another run is alive if it sends a step within this time. It doubles with each takeover, because a slow link can delay steps for longer. */
const firstStandbyMs = 4000;
const longestStandbyMs = 300_000;
/** A run that has kept the copy for this long has no rival, and forgets its takeovers. */
const unrivalledMs = 3_600_000;
const firstRetryMs = 1000;
const longestRetryMs = 5000;
/** Snapshots and old changes load etcd, so an attempt that keeps failing after it has fetched them is repeated ever more rarely. */
const longestLoadRetryMs = 3_600_000;
/** A comparison rests for three quarters of the time, and less after a compaction has overtaken it. */
const restFactors = [3, 1, 0];

const restrictedNow =
  'etcd now restricts access, so the copy is hidden; start the command again, as a user with the role root';

export class Trial {
  #hasMismatch = false;
  /** Undefined before the first claim. */
  #isRestricted: boolean | undefined;
  #unprovenImports = 0;
  #claimStep: number | undefined;
  #proofCount = 0;
  #standbyMs = firstStandbyMs;
  /** The index of the replica that is compared next, also after an outage. */
  #nextTurn = 0;
  /** The replicas whose last comparison has failed. */
  readonly #unproven = new Map<string, { readonly wasDown: boolean }>();
  /** When the copy last advanced, or was current. */
  #progress: { readonly revision: number; readonly timeMs: number } | undefined;
  #lastNote = '';

  constructor(private readonly options: TrialOptions) {}

  /** Returns the revision at which a migration with a fence has opened Synod. @throws MigrationError */
  async run(): Promise<number> {
    const { etcd, synod } = this.options;
    for (let retryMs = firstRetryMs; ; retryMs *= 2) {
      const proofCount = this.#proofCount;
      try {
        return await withOwnSignal(etcd.signal, (signal) =>
          this.#attempt({ ...this.options, etcd: etcd.until(signal), synod: synod.until(signal) }),
        );
      } catch (error) {
        etcd.signal.throwIfAborted();
        if (!(error instanceof MigrationError) || isFinal(error)) throw error;
        this.#hasMismatch ||= error instanceof Mismatch;
        retryMs = Math.min(
          retryMs,
          error.message.includes('exceeds the quota') ? longestLoadRetryMs : longestRetryMs,
        );
        this.#note(`warning: ${error.message}; ${this.#hasMismatch ? 'importing again' : 'retrying'}`);
      }
      if (this.#proofCount > proofCount) retryMs = firstRetryMs;
      await this.#backOff(retryMs);
    }
  }

  /** Ends early if etcd begins to restrict access, because the next attempt must then hide the copy. */
  async #backOff(totalMs: number): Promise<void> {
    const { signal } = this.options.etcd;
    const isRefused = (error: unknown): boolean => error instanceof MigrationError && isFinal(error);
    for (let restMs = totalMs; restMs > 0; restMs -= roundMs) {
      await sleep(roundMs, undefined, { signal });
      const isVisible = restMs > roundMs && this.#isRestricted === false;
      if (isVisible && (await isRestricted(this.options).catch(isRefused))) return;
    }
  }

  async #attempt(options: TrialOptions): Promise<number> {
    const found = await this.#awaitTurn(options.synod);
    if (found.changeover !== undefined && hasChangedOver(found)) return found.changeover.revision;
    const copy = await this.#claim(options, found);
    copy.onRestricted = (): never => {
      throw new Refusal(restrictedNow);
    };
    try {
      return await Promise.race([this.#keepReporting(copy), this.#follow(options, copy)]);
    } catch (error) {
      if (error instanceof MigrationError && refusalCodes.includes(error.code)) await copy.restrict();
      throw error;
    }
  }

  /** Waits while a move, or another trial, has the copy. */
  async #awaitTurn(synod: Endpoints): Promise<ApplyResponse> {
    let quiet = { step: -1, sinceMs: 0 };
    for (;;) {
      const state = await importStateOf(synod);
      const { source, lastStep } = state;
      checkNotFrozen(state);
      if (hasChangedOver(state)) return state;
      if (isFencing(state) || source?.isMove === true)
        this.#note('waiting: a migration has taken the copy over');
      else if (source === undefined || source.claimStep === this.#claimStep) return state;
      else if (lastStep !== quiet.step) {
        if (quiet.step >= 0) this.#note('waiting: another command follows etcd');
        quiet = { step: lastStep, sinceMs: performance.now() };
      } else if (performance.now() - quiet.sinceMs >= this.#standbyMs) {
        this.#standbyMs = Math.min(2 * this.#standbyMs, longestStandbyMs);
        return state;
      }
      await sleep(roundMs / 2, undefined, { signal: synod.signal });
    }
  }

  async #claim(options: TrialOptions, found: ApplyResponse): Promise<Copy> {
    if (this.#claimStep === undefined) await checkTwoClusters(options);
    const sourceClusterId = await clusterIdOf(options.etcd).catch(async (error: unknown) => {
      const { source } = found;
      // etcd has enabled its authentication while no command ran.
      if (error instanceof MigrationError && isFinal(error) && source?.isRestricted === false) {
        const claim = {
          sourceClusterId: source.clusterId,
          isMove: false,
          isRestricted: true,
          hasMismatch: false,
        };
        await Copy.take(options, found, claim);
      }
      throw error;
    });
    this.#progress ??= {
      revision: found.copiedRevision,
      timeMs: found.source?.contact?.timeMs ?? Date.now(),
    };
    const obstacle = targetObstacle(found) ?? otherSource(found, sourceClusterId);
    if (obstacle !== undefined) throw new Refusal(obstacle);
    const restricts = await isRestricted(options);
    if (restricts && !found.hasAccessFile && this.#isRestricted === undefined)
      options.onNote(
        'note: etcd restricts access, and Synod has no access file. No client can inspect the copy, and each new command imports it again',
      );
    const claim = { sourceClusterId, isMove: false, isRestricted: restricts, hasMismatch: this.#hasMismatch };
    const copy = await Copy.take(options, found, claim);
    this.#hasMismatch = false;
    this.#claimStep = copy.claimStep;
    // The snapshots that anyone could save contain the id of this run, which permits reads.
    if (restricts && this.#isRestricted === false) throw new Refusal(restrictedNow);
    this.#isRestricted = restricts;
    return copy;
  }

  async #follow(options: TrialOptions, copy: Copy): Promise<never> {
    let hasWaited = false;
    // A pause between the snapshots of one attempt would only widen the gap.
    const awaitSnapshot = async (): Promise<void> => {
      if (hasWaited) return;
      hasWaited = true;
      await copy.pause(Math.min(firstRetryMs * (2 ** this.#unprovenImports - 1), longestLoadRetryMs));
      this.#unprovenImports += 1;
    };
    copy.onLargeGap = async (): Promise<void> => {
      await awaitSnapshot();
      this.#note(`importing the changes after revision ${copy.revision} from a snapshot of etcd`);
    };
    if (await copy.canResume()) this.#note(`resuming after revision ${copy.revision}`);
    else {
      await awaitSnapshot();
      this.#note('importing a snapshot of etcd');
      await copy.importSnapshot();
    }
    await copy.catchUp('importing');
    const keepUp = async (): Promise<never> => {
      for (;;) {
        await copy.pause(roundMs);
        await copy.catchUp('following');
      }
    };
    return Promise.race([keepUp(), this.#prove(options, copy)]);
  }

  /** Each replica has its own store, so they take turns. One whose comparison has failed does not wait for a whole round. */
  async #prove(options: TrialOptions, copy: Copy): Promise<never> {
    const { members } = options.synod;
    for (;;) {
      for (const member of members.slice(this.#nextTurn)) {
        const endMs = (await this.#compare(options, member, copy)) + performance.now();
        this.#nextTurn += 1;
        while (performance.now() < endMs) {
          await copy.pause(Math.min(endMs - performance.now(), longestRetryMs));
          // A repeated comparison loads etcd, so it happens only once in a turn, or when a replica has returned.
          const mayRepeat = performance.now() >= endMs && !this.#unproven.has(member.name);
          for (const other of members) {
            const failure = this.#unproven.get(other.name);
            if (failure !== undefined && (failure.wasDown ? !(await isDown(other)) : mayRepeat))
              await this.#compare(options, other, copy);
          }
        }
      }
      this.#nextTurn = 0;
    }
  }

  /** Returns the pause before the next comparison. */
  async #compare({ etcd, proofIntervalMs }: TrialOptions, member: Endpoints, copy: Copy): Promise<number> {
    try {
      const { revision, keys } = await compareGently(etcd, member, copy);
      this.#unproven.delete(member.name);
      await this.#report(copy, { revision, timeMs: Date.now() });
      this.#proofCount += 1;
      this.#unprovenImports = 0;
      this.#note(`proven: ${member.name} has the same ${keys} keys as etcd in revision ${revision}`);
      return proofIntervalMs;
    } catch (error) {
      if (!(error instanceof MigrationError) || error instanceof Mismatch) throw error;
      this.#unproven.set(member.name, { wasDown: await isDown(member) });
      this.#note(`warning: a comparison has failed: ${error.message}`);
      return Math.min(proofIntervalMs, error.code === 'OUT_OF_RANGE' ? Infinity : longestRetryMs);
    }
  }

  async #report(copy: Copy, proof?: Proof): Promise<void> {
    const lagRevisions = Math.max(0, (await copy.sourceRevision()) - copy.revision);
    if (lagRevisions === 0 || this.#progress?.revision !== copy.revision)
      this.#progress = { revision: copy.revision, timeMs: Date.now() };
    const contact = {
      lagRevisions,
      timeMs: this.#progress.timeMs,
      failedComparisons: this.#unproven.size,
      sourceSize: copy.sourceSize,
    };
    await copy.send({ kind: 'report', isRestricted: false, contact, proof });
  }

  /** The reports also show other runs that this one is alive, and end an attempt whose download hangs. */
  async #keepReporting(copy: Copy): Promise<never> {
    const startMs = performance.now();
    for (;;) {
      await this.#report(copy);
      if (performance.now() - startMs > unrivalledMs) this.#standbyMs = firstStandbyMs;
      await copy.pause(reportIntervalMs);
    }
  }

  /** A service runs for weeks, so it does not repeat itself. */
  #note(text: string): void {
    if (text !== this.#lastNote) this.options.onNote(text);
    this.#lastNote = text;
  }
}

const isFinal = (error: MigrationError): boolean =>
  error instanceof Refusal || refusalCodes.includes(error.code);

const isDown = async (member: Endpoints): Promise<boolean> => (await clustersAt(member)).length === 0;

async function compareGently(
  etcd: Endpoints,
  member: Endpoints,
  copy: Copy,
): Promise<{ revision: number; keys: number }> {
  let failure: unknown;
  for (const restFactor of restFactors) {
    const { revision } = copy;
    try {
      return { revision, keys: await compareKeys(etcd, member, revision, restFactor) };
    } catch (error) {
      if (!(error instanceof MigrationError) || error.code !== 'OUT_OF_RANGE') throw error;
      failure = error;
      await copy.pause(roundMs);
    }
  }
  throw failure;
}
