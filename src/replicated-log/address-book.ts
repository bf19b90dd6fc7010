import type { ReplicaId } from './ids.js';

/**
 * - `log`: the member has registered the address.
 * - `configuration`: the command line names it, or a replica at an address of the command line.
 * - `hello`: a Hello names it as the address of its sender, or as one at which its sender reaches the member.
 */
export type AddressSource = 'log' | 'configuration' | 'hello';

const sources: readonly AddressSource[] = ['log', 'configuration', 'hello'];

/**
 * Where the members can be. Any source can be out of date, because all replicas can move while no majority runs. A wrong address is
 * harmless: every message names its receiver.
 */
export class AddressBook {
  readonly #addresses = new Map<ReplicaId, Map<AddressSource, string>>();

  set(id: ReplicaId, source: AddressSource, address: string): void {
    const known = this.#addresses.get(id) ?? new Map<AddressSource, string>();
    if (address !== '') this.#addresses.set(id, known.set(source, address));
  }

  /** Keeps an address as long as some source names it. Empty if there is none. */
  preferred(id: ReplicaId, current = ''): string {
    const known = this.#of(id);
    return known.includes(current) ? current : (known[0] ?? current);
  }

  /** The address to try after one that has failed. */
  after(id: ReplicaId, failed: string): string {
    const known = this.#of(id);
    return known[(known.indexOf(failed) + 1) % known.length] ?? failed;
  }

  #of(id: ReplicaId): string[] {
    return [...new Set(sources.flatMap((source) => this.#addresses.get(id)?.get(source) ?? []))];
  }
}
