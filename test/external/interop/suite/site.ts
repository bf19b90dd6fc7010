/** The stores of one trouble, and an application in each language that reaches them through gates of its own. */
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { errorMessage } from '../../../../src/runtime/errors.js';
import { forLoopback, TestAuthority } from '../../../support/certificates.js';
import type { Product } from '../../../support/etcd-members.js';
import { stopProcesses } from '../../../support/process.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { passwordOf } from '../../../support/users.js';
import { Application, prefixOf, type WriteKind } from './application.js';
import { Election } from './election.js';
import { Gate, type Loss } from './gate.js';
import { Program, selectedLanguages, type Language } from './program.js';
import { startMembers, Store } from './store.js';
import { judgeBalances, judgeCache, judgeWrites } from './verdict.js';

const hasWithheld = (gates: readonly Gate[]): boolean => gates.some((gate) => gate.hasWithheld);

export class Site {
  readonly authority = new TestAuthority();
  readonly applications: Application[] = [];
  /** Whether the clients may report errors. They must still be true. */
  allowsErrors = false;
  /** Whether a wait ends at the first fault. */
  stopsAtFault = true;
  /** For each application, one gate for each member. */
  readonly #gates: Gate[][] = [];
  /** For each store, the first revision of each application's keys. */
  readonly #stores = new Map<Store, Map<Language, number>>();
  #election: Election | undefined;
  #withheldWrites = 0;

  constructor(private readonly languages: readonly Language[] = selectedLanguages()) {}

  /** Starts a cluster with users, and opens the accounts. */
  async addStore(product: Product, count: number, flags: readonly string[] = []): Promise<Store> {
    const store = await Store.on(await startMembers(product, count, this.authority, flags));
    const firstRevisions = new Map<Language, number>();
    this.#stores.set(store, firstRevisions);
    for (const language of this.languages) {
      firstRevisions.set(language, await store.put(`${prefixOf(language)}accounts/from`, '0'));
      await store.put(`${prefixOf(language)}accounts/to`, '0');
    }
    return store;
  }

  /**
   * Starts the applications, and waits until they work. With several stores, they only write, because neither a revision nor a lease
   * of one store means anything in another.
   * @param route `direct` leaves the gates out. A number opens only the gates to that member, so that all calls and streams use it.
   */
  async start(store: Store, route: 'gates' | 'direct' | number = 'gates'): Promise<void> {
    const { tlsAddresses } = store.members;
    const { ca } = this.authority;
    const { cert, key } = this.authority.issue('gate', forLoopback).identity;
    const secureContext = createSecureContext({
      ca: readFileSync(ca),
      cert: readFileSync(cert),
      key: readFileSync(key),
    });
    const election = new Election(store);
    this.#election = election;
    for (const language of this.languages) {
      const gates = await Promise.all(tlsAddresses.map(() => Gate.open(secureContext)));
      this.#gates.push(gates);
      for (const [member, gate] of gates.entries())
        if (route === 'gates' || route === member) gate.target = tlsAddresses[member];
      const endpoints = route === 'direct' ? tlsAddresses : gates.map(({ address }) => address);
      const program = new Program([
        ...language.commandLine,
        endpoints.join(),
        ca,
        'shop',
        passwordOf('shop'),
      ]);
      const application = new Application(language, program);
      this.applications.push(application);
      application.startWriting();
      if (language.onlyWrites === true || this.#stores.size > 1) continue;
      application.startCache(this.#firstRevision(store, language));
      application.startCampaigns(election);
    }
    await this.progress();
  }

  /** Lets all gates lead to the members of this store, and breaks the connections that led elsewhere. */
  routeTo({ members }: Store): void {
    for (const gates of this.#gates)
      for (const [member, gate] of gates.entries())
        if (gate.target !== members.tlsAddresses[member]) gate.redirect(members.tlsAddresses[member]);
  }

  /** Waits until each activity of each application has succeeded with a round that began after this call. */
  async progress(): Promise<void> {
    const goals = this.applications.flatMap(({ language, counts }) =>
      [...counts].map(([activity, count]) => ({
        name: `${language.name}: ${activity}`,
        // Two transfers cause six events.
        isReached: () => (counts.get(activity) ?? 0) >= count + (activity === 'events' ? 6 : 2),
      })),
    );
    const missing = () => goals.filter(({ isReached }) => !isReached()).map(({ name }) => name);
    await this.#until('all make progress', () => missing().length === 0).catch((error: unknown) => {
      throw new Error(`${errorMessage(error)}\nwithout progress: ${missing().join(', ')}`, { cause: error });
    });
  }

  /** Waits until each client has sent something more to this member. */
  async untilAllCall(member: number): Promise<void> {
    const arrivals = () => this.#gates.map((gates) => gates[member]?.arrivals ?? 0);
    const before = arrivals();
    await this.#until('all call the member', () =>
      arrivals().every((count, index) => count !== before[index]),
    );
  }

  /** Loses the next responses of any kind, of streams and campaigns too, until each client has lost some. */
  async loseAnyResponses(): Promise<void> {
    const losses = this.applications.map(() => ({ marker: '', isExecuted: () => Promise.resolve(true) }));
    await this.#withhold(losses, () =>
      this.#until('all lose a response', () => this.#gates.every(hasWithheld)),
    );
  }

  /** Each client makes a write. The store executes it, `meanwhile` runs, and only then can the client get a response to any attempt. */
  async loseResponse(store: Store, kind: WriteKind, meanwhile?: () => unknown): Promise<void> {
    this.#withheldWrites += 1;
    const name = `withheld-${this.#withheldWrites}`;
    const keys = this.applications.map((application) => application.keyOf(kind, name));
    if (kind === 'delete') for (const key of keys) await store.put(key, 'x');
    const losses = keys.map((key): Loss => {
      let hasExecuted = false;
      // Once this is true, it needs no store, which may be down.
      const isExecuted = async () => {
        if (!hasExecuted && ((await store.root.entry(key)) === undefined) === (kind === 'delete'))
          hasExecuted = true;
        return hasExecuted;
      };
      return { marker: name, isExecuted };
    });
    const open = new Set(this.applications);
    await this.#withhold(losses, async () => {
      for (const application of open) void application.write(kind, name).then(() => open.delete(application));
      // An election of etcd can end a write that is never executed.
      const isSettled = (application: Application, index: number) =>
        hasWithheld(this.#gates[index] ?? []) || !open.has(application);
      await this.#until(`all lose the response to a ${kind}`, () => this.applications.every(isSettled));
      if (!this.allowsErrors && open.size < this.applications.length)
        throw new Error('a response was not withheld');
      await meanwhile?.();
    });
    await this.#until(`each ${kind} ends`, () => open.size === 0);
  }

  /** Stops the applications, and returns all their faults. */
  async verdict(): Promise<string[]> {
    for (const application of this.applications) application.stop();
    await this.#until('all stop', () => this.applications.every(({ hasStopped }) => hasStopped));
    for (const application of this.applications) application.faults.push(...(await this.#judge(application)));
    return this.#faults();
  }

  async close(): Promise<void> {
    for (const application of this.applications) application.stop();
    await Promise.all(this.applications.map(({ program }) => program.kill()));
    for (const gate of this.#gates.flat()) gate.close();
    await Promise.all([...this.#stores.keys()].map(({ root }) => root.close()));
    await stopProcesses();
    await this.authority.remove();
  }

  /** Takes one loss for each application. */
  async #withhold(losses: readonly Loss[], meanwhile: () => Promise<void>): Promise<void> {
    for (const [index, loss] of losses.entries())
      for (const gate of this.#gates[index] ?? []) gate.withhold(loss);
    await meanwhile();
    for (const gate of this.#gates.flat()) gate.release();
  }

  async #judge(application: Application): Promise<string[]> {
    const { prefix, language, events, counts } = application;
    const history: string[] = [];
    for (const store of this.#stores.keys()) {
      const lastRevision = await store.put(`${prefix}end`, 'x');
      history.push(...(await store.history(prefix, this.#firstRevision(store, language), lastRevision)));
    }
    const faults = judgeWrites(application, history);
    if (this.#stores.size === 1) faults.push(...judgeBalances(application, history));
    if (!counts.has('events')) return faults;
    await this.#until('the cache converges', () => events.includes(history.at(-1) ?? ''));
    return [...faults, ...judgeCache(application, history)];
  }

  #firstRevision(store: Store, language: Language): number {
    const revision = this.#stores.get(store)?.get(language);
    if (revision === undefined) throw new Error('the store belongs to another site');
    return revision;
  }

  #faults(): string[] {
    return this.applications.flatMap(({ language, program, faults, errors }) =>
      [program.breach ?? [], faults, this.allowsErrors ? [] : errors]
        .flat()
        .map((fault) => `${language.name}: ${fault}`),
    );
  }

  async #until(what: string, isTrue: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await until(what, hangLimitMs, async () => {
        if (this.stopsAtFault && this.#faults().length > 0)
          throw new Error(this.#faults().slice(0, 10).join('\n'));
        await this.#election?.unblock();
        return (await isTrue()) || undefined;
      });
    } catch (error) {
      const states = this.applications.map(
        ({ language, program, errors }) =>
          `${language.name}:\n${[...errors.slice(-3), program.state].join('\n')}`,
      );
      throw new Error([errorMessage(error), ...states].join('\n'), { cause: error });
    }
  }
}
