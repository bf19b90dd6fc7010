/**
 * Decides where the connections to a replica's relay go (R29). The local state can be behind, so a relay opens only after this process has
 * passed a step through the log. From then on it needs no majority: no import can finish before this replica has closed it.
 */

import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logger.js';
import { hasChangedOver, isFencing } from '../state/messages/changeover.js';
import type { ImportAction } from '../state/import/steps.js';
import type { ServiceBackend } from './service-backend.js';

export type RelayMode = 'holding' | 'relaying' | 'serving';

/** Where a relay leads. The URLs are those at which another machine can probably reach the relay itself, and its target. */
export interface Route {
  readonly target: string;
  readonly listenUrls: readonly string[];
  readonly targetUrls: readonly string[];
}

export interface RelayModeOptions {
  readonly replica: Pick<
    ServiceBackend,
    'administration' | 'frontend' | 'identity' | 'stateChanged' | 'view'
  >;
  /** Absent without a relay. An earlier process of the replica may have had one, so it must still state that none is open. */
  readonly relay: { setMode(mode: RelayMode): void } | undefined;
  /** Lets `synod migrate` and `synod migrate-back` check that the relay leads to their etcd. */
  readonly route?: Route | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closing: CancelSignal;
}

const retryMs = 100;

export class RelayKeeper {
  /** Whether the state has all that was decided before this process started. */
  #isCurrent = false;
  #hasSentRoute = false;
  #isProposing = false;
  #isUnusable = false;

  constructor(private readonly options: RelayModeOptions) {}

  start(): void {
    this.options.replica.stateChanged.add(this.#update);
    this.#update();
  }

  /** Runs in the turn in which the state has changed, so a relay is closed before that is proposed. */
  readonly #update = (): void => {
    const { relay, closing } = this.options;
    if (closing.aborted) return;
    relay?.setMode(this.#mode());
    const action = this.#isProposing ? undefined : (this.#dueAction() ?? this.#dueRoute());
    if (action !== undefined) void this.#propose(action);
  };

  get #isListed(): boolean {
    const { administration, identity } = this.options.replica;
    return administration.relays?.replicaIds.includes(identity.replica) === true;
  }

  /** Only a store that has taken over from etcd is served, because clients would take any other for etcd's data. */
  #mode(): RelayMode {
    const { administration } = this.options.replica;
    const { freeze } = administration;
    if (freeze !== undefined) return freeze.successorClusterId === undefined ? 'holding' : 'relaying';
    if (hasChangedOver(administration)) return 'serving';
    return this.#isCurrent && this.#isListed && !isFencing(administration) ? 'relaying' : 'holding';
  }

  #dueAction(): ImportAction | undefined {
    const { replica, relay, route } = this.options;
    const { administration } = replica;
    const { changeover, freeze } = administration;
    if (changeover !== undefined && isFencing(administration))
      return this.#isListed
        ? { kind: 'close-relay', replicaId: replica.identity.replica, alarmId: changeover.alarmId }
        : undefined;
    if (relay === undefined || this.#isUnusable || freeze !== undefined || hasChangedOver(administration))
      return undefined;
    const opening = { kind: 'open-relay', replicaId: replica.identity.replica } as const;
    const routed = route && {
      ...opening,
      route: { target: route.target, urls: [...route.listenUrls, ...route.targetUrls] },
    };
    // An earlier process may have opened the relay with another route, or with none.
    if (routed !== undefined && !this.#hasSentRoute) return routed;
    return this.#isCurrent && this.#isListed ? undefined : (routed ?? opening);
  }

  /** Keeps the record of the target current once the import is over, because the flags can change at any restart. */
  #dueRoute(): ImportAction | undefined {
    const { replica, route: whole } = this.options;
    const { relays, isImporting } = replica.administration;
    if (isImporting || (whole ?? relays) === undefined) return undefined;
    const replicaId = replica.identity.replica;
    // The relay's own address now leads to Synod.
    const route = whole && { target: whole.target, urls: [...whole.targetUrls] };
    const recorded = relays?.routes.find((one) => one.replicaId === replicaId);
    const isRecorded = recorded?.target === route?.target && recorded?.urls.join() === route?.urls.join();
    return isRecorded ? undefined : { kind: 'route-relay', replicaId, route };
  }

  async #propose(action: ImportAction): Promise<void> {
    const { replica, clock, logger, closing } = this.options;
    this.#isProposing = true;
    try {
      const step = { kind: 'import', run: 'relay', number: 0, action } as const;
      const result = await replica.frontend.propose(step, { signal: closing });
      this.#isCurrent = true;
      this.#hasSentRoute ||= action.kind === 'open-relay' && action.route !== undefined;
      const problem = result.kind === 'administered' ? result.problem : undefined;
      if (problem !== undefined && !replica.administration.isImporting && this.#mode() === 'holding') {
        this.#isUnusable = true;
        logger.error(
          'relay-unusable',
          'the relay serves no client, because this cluster has data that no migration with a fence has brought',
        );
      }
    } catch {
      // All steps are safe to repeat.
      await clock.sleep(retryMs, closing);
    }
    this.#isProposing = false;
    this.#update();
  }
}
