import type { Group } from '../../../gen/synod/shard/v1/state.js';
import { shardsRefused } from '../../replica/shards/local-group.js';
import { Cancellation } from '../../runtime/cancellation.js';
import { lostAfterMs } from '../../state/limits.js';
import { notSent } from './group-stream.js';
import type { Router } from './router.js';

const probeIntervalMs = 250;

/**
 * Gathers the evidence that a group is lost (S23). One failed call is none: a connection can break, and a group can be electing its
 * leader. Each address is therefore asked for a read barrier again and again, from now until `end`.
 */
export class Silence {
  readonly #ended = new Cancellation();
  #respondingAddress: string | undefined;

  constructor(
    private readonly router: Router,
    private readonly group: Group,
  ) {
    for (const address of group.peerAddresses) void this.#probe(address);
  }

  /** @throws CallError as soon as the group responds */
  async untilLost(): Promise<void> {
    const { clock, options } = this.router.local;
    // Time is counted in steps, so that a stall of this process is not held against the group.
    for (let waitedMs = 0; waitedMs < lostAfterMs; waitedMs += probeIntervalMs) {
      await clock.sleep(probeIntervalMs, options.closing);
      this.check();
    }
  }

  /** @throws CallError if the group has responded */
  check(): void {
    const { number } = this.group;
    if (this.router.local.options.closing.aborted) throw notSent('this replica is stopping');
    if (this.#respondingAddress !== undefined)
      throw shardsRefused(
        `group ${number} still responds at ${this.#respondingAddress}; to retire it, use \`synod group drain ${number}\``,
      );
  }

  end(): void {
    this.#ended.abort();
  }

  async #probe(address: string): Promise<void> {
    const { links, local } = this.router;
    while (!this.#ended.aborted) {
      try {
        await links.sendTo(this.group.clusterId, address, { $case: 'barrier', value: true });
        this.#respondingAddress = address;
        return;
      } catch {
        await local.clock.sleep(probeIntervalMs, this.#ended);
      }
    }
  }
}
