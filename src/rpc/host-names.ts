/**
 * Looks up host names for all connections of a process. A lookup occupies a thread of the pool that also syncs the log, possibly for
 * many seconds. Node.js gives lookups at most half of those threads, and here each name has at most one lookup at a time.
 */
import type { Clock } from '../runtime/clock.js';

/** A result, also a failure, is used for this long without another lookup. */
const freshMs = 500;
/** Addresses that took long to find are used during the next lookup, for this many times as long. */
const stalePerLookupMs = 3;
const nameLimit = 4096;

type Addresses = Promise<readonly string[]>;

interface HostName {
  running: Addresses | undefined;
  last?: { readonly addresses: Addresses; readonly freshUntilMs: number; readonly usableUntilMs: number };
}

export class HostNames {
  readonly #names = new Map<string, HostName>();

  constructor(
    private readonly lookup: (host: string) => Addresses,
    private readonly clock: Pick<Clock, 'now'>,
  ) {}

  /** Takes as long as the resolver of the system does. */
  addressesOf(host: string): Addresses {
    const name = this.#names.get(host) ?? this.#add(host);
    const { last } = name;
    const nowMs = this.clock.now();
    if (last !== undefined && nowMs < last.freshUntilMs) return last.addresses;
    name.running ??= this.#lookUp(host, name);
    return last !== undefined && nowMs < last.usableUntilMs ? last.addresses : name.running;
  }

  #add(host: string): HostName {
    const [oldest = ''] = this.#names.keys();
    if (this.#names.size >= nameLimit) this.#names.delete(oldest);
    const name = { running: undefined };
    this.#names.set(host, name);
    return name;
  }

  #lookUp(host: string, name: HostName): Addresses {
    const startMs = this.clock.now();
    const addresses = this.lookup(host);
    const end = (staleFactor: number): void => {
      const nowMs = this.clock.now();
      const freshUntilMs = nowMs + freshMs;
      name.last = { addresses, freshUntilMs, usableUntilMs: freshUntilMs + staleFactor * (nowMs - startMs) };
      name.running = undefined;
    };
    addresses.then(
      () => end(stalePerLookupMs),
      () => end(0),
    );
    return addresses;
  }
}
