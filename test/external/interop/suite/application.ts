/**
 * What an application does with one client: a ledger, notes that it puts and deletes, a cache that a watch feeds, and campaigns.
 * No write is idempotent by itself. As an application would, it reruns a write that failed, but never one whose outcome is unknown.
 * Each write has a key of its own, so the history of the store shows how often it was executed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Election } from './election.js';
import type { Language, Program, Response } from './program.js';

export type WriteKind = 'transfer' | 'put' | 'delete';

/** The pause between two writes of a kind, which leaves CPU time for the troubles. */
const pauseMs = 25;

export class Application {
  readonly prefix: string;
  readonly faults: string[] = [];
  /** The errors that the client has reported. */
  readonly errors: string[] = [];
  /** The events that the cache has received. */
  readonly events: string[] = [];
  /** How often each activity has succeeded. */
  readonly counts = new Map<string, number>();
  /** For each write, such as `put KEY`, the number of executions that the client has reported. */
  readonly reported = new Map<string, number | 'unknown'>();
  /** Called with the duration of each read and write. */
  onCall: (elapsedMs: number) => void = () => undefined;
  onEvent: (event: string) => void = () => undefined;
  #isStopping = false;
  #runningLoops = 0;

  constructor(
    readonly language: Language,
    readonly program: Program,
  ) {
    this.prefix = prefixOf(language);
  }

  get hasStopped(): boolean {
    return this.#runningLoops === 0;
  }

  startWriting(): void {
    this.#loop('transfers', (round) => this.write('transfer', String(round)));
    this.#loop('notes', async (round) => {
      await this.write('put', String(round));
      await this.write('delete', String(round));
    });
  }

  startCache(fromRevision: number): void {
    this.counts.set('events', 0);
    const watch = this.program.request(`watch ${this.prefix} ${fromRevision}`, (event) => {
      this.counts.set('events', this.events.push(event));
      this.onEvent(event);
    });
    void watch.then(({ words }) => this.faults.push(`the watch ended: ${words.join(' ')}`));
  }

  /** Has two candidates, so that one waits even if no other language takes part. */
  startCampaigns(election: Election): void {
    for (const seat of ['a', 'b'])
      this.#loop(`terms of ${seat}`, (round) =>
        this.#serveTerm(election, `${this.language.name}-${seat}${round}`),
      );
  }

  /** Each loop completes its round. */
  stop(): void {
    this.#isStopping = true;
  }

  keyOf(kind: WriteKind, name: string): string {
    return `${this.prefix}${kind === 'transfer' ? 'receipts' : 'notes'}/${name}`;
  }

  async write(kind: WriteKind, name: string): Promise<void> {
    const key = this.keyOf(kind, name);
    const write = `${kind === 'delete' ? 'delete' : 'put'} ${key}`;
    for (;;) {
      const { outcome, words } =
        kind === 'transfer'
          ? await this.#transfer(key)
          : await this.#call(kind === 'put' ? `${write} x` : write);
      if (outcome !== 'failed' && words[0] !== 'false') {
        this.reported.set(write, outcome === 'unknown' ? outcome : Number(kind === 'delete' ? words[0] : 1));
        return;
      }
      await sleep(pauseMs);
    }
  }

  /** Moves 1 between the accounts if they have not changed since the read. A second execution therefore looks like a conflict. */
  async #transfer(receipt: string): Promise<Response> {
    const read = await this.#call(`list ${this.prefix}accounts/`);
    if (read.outcome !== 'ok') return { ...read, outcome: 'failed' };
    const [, from, fromBalance, revision, to, toBalance] = read.words;
    const puts = `${from} ${Number(fromBalance) - 1} ${to} ${Number(toBalance) + 1} ${receipt} x`;
    return this.#call(`txn ${from} ${revision} ${puts}`);
  }

  async #serveTerm(election: Election, candidate: string): Promise<void> {
    let response = await this.#request(`campaign ${election.name} ${candidate} ${election.ttlSeconds}`);
    if (response.outcome === 'ok') {
      const fault = await election.lead(candidate);
      if (fault !== undefined) this.faults.push(fault);
      response = await this.#request(`resign ${response.id}`);
    }
    if (response.outcome !== 'ok') election.abandon(candidate);
  }

  async #call(text: string): Promise<Response> {
    const startMs = performance.now();
    const response = await this.#request(text);
    this.onCall(performance.now() - startMs);
    return response;
  }

  async #request(text: string): Promise<Response> {
    const response = await this.program.request(text);
    if (response.outcome !== 'ok')
      this.errors.push(`${text}: ${response.outcome} ${response.words.join(' ')}`);
    return response;
  }

  #loop(activity: string, runRound: (round: number) => Promise<void>): void {
    const run = async () => {
      for (let round = 1; !this.#isStopping; round += 1) {
        const errorCount = this.errors.length;
        await runRound(round);
        if (this.errors.length === errorCount)
          this.counts.set(activity, (this.counts.get(activity) ?? 0) + 1);
        await sleep(pauseMs);
      }
    };
    this.counts.set(activity, 0);
    this.#runningLoops += 1;
    void run()
      .catch((error: unknown) => this.faults.push(`the driver failed in ${activity}: ${String(error)}`))
      .finally(() => (this.#runningLoops -= 1));
  }
}

/** With shards, the keys of one application are a unit. */
export const prefixOf = ({ name }: Language): string => `shop/${name}/`;
