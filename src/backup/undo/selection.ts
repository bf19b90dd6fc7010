import type { ListOptions } from '../../client/store/client.js';
import {
  binaryOf,
  compareKeys,
  liveStates,
  type KeyLister,
  type KeyOrPrefix,
  type KeyState,
} from '../key-states.js';
import { isInNamespace, kindFolders, namespaceKey, registry } from './kubernetes.js';

/** Returns the ranges in the order of their keys, without those that another one contains. */
function disjoint(prefixes: readonly string[], keys: readonly string[]): KeyOrPrefix[] {
  const startOf = (range: KeyOrPrefix): string => (typeof range === 'string' ? range : range.prefix);
  const ranges = [...prefixes.map((prefix) => ({ prefix })), ...new Set(keys)];
  ranges.sort((one, other) => compareKeys(binaryOf(startOf(one)), binaryOf(startOf(other))));
  const kept: KeyOrPrefix[] = [];
  for (const range of ranges) {
    const last = kept.at(-1);
    if (typeof last !== 'object' || !startOf(range).startsWith(last.prefix)) kept.push(range);
  }
  return kept;
}

/** Whether a prefix of a key ends where a name ends. A slash or a colon separates names. */
const isWholeName = (prefix: string, key: string): boolean =>
  /(^|[/:])$/.test(prefix) || /^($|[/:])/.test(key.slice(prefix.length));

/** The keys of an undo. */
export class Selection {
  readonly #keys: readonly string[];
  readonly #binaryKeys: ReadonlySet<string>;
  readonly #binaryPrefixes: readonly string[];

  constructor(
    private readonly prefixes: readonly string[],
    exactKeys: readonly string[],
    readonly namespaces: readonly string[],
  ) {
    this.#keys = [...exactKeys, ...namespaces.map(namespaceKey)];
    this.#binaryKeys = new Set(this.#keys.map(binaryOf));
    this.#binaryPrefixes = prefixes.map(binaryOf);
  }

  /** They contain all selected keys. One range around them could exceed the permissions of the user. */
  get ranges(): KeyOrPrefix[] {
    return disjoint([...this.prefixes, ...(this.namespaces.length > 0 ? [registry] : [])], this.#keys);
  }

  /** Whether a key is selected only because its name continues a prefix, as `users/anna` continues `users/ann`. */
  isLongerName(key: string): boolean {
    return !this.#includes(key, (prefix) => isWholeName(prefix, key));
  }

  /** @param key a binary string */
  includes(key: string): boolean {
    return this.#includes(key, () => true);
  }

  #includes(key: string, counts: (prefix: string) => boolean): boolean {
    return (
      this.#binaryKeys.has(key) ||
      this.#binaryPrefixes.some((prefix) => key.startsWith(prefix) && counts(prefix)) ||
      this.namespaces.some((name) => isInNamespace(key, name))
    );
  }

  /** @throws ClerkError */
  async *list(
    clerk: KeyLister,
    options: ListOptions & { readonly revision: number },
  ): AsyncGenerator<KeyState> {
    // In a request, 0 would mean the present revision, and not that of an empty store.
    if (options.revision === 0) return;
    const prefixes = [...this.prefixes];
    if (this.namespaces.length > 0)
      for await (const kind of kindFolders(clerk, options))
        prefixes.push(...this.namespaces.map((name) => `${kind}${name}/`));
    for (const range of disjoint(prefixes, this.#keys)) yield* liveStates(clerk, range, options);
  }
}
