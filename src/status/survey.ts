import type { CallOptions } from '../rpc/call.js';
import type { ClientCredentials } from '../rpc/client-channel.js';
import { errorMessage } from '../runtime/errors.js';
import { StatusClient } from './client.js';
import { answersOf, membersOf } from './members.js';
import type { EndpointStatus } from './report.js';

export interface Survey {
  /** One for each given endpoint, in order. */
  readonly replicas: readonly EndpointStatus[];
  /** Members at other addresses. */
  readonly discovered: readonly EndpointStatus[];
}

/** The addresses that replicas advertise may be behind a firewall, which must not delay the result for long. */
const discoveryTimeoutMs = 2000;

/** Fetches the status of some endpoints, and of the other members that they name. Keeps its connections until `close`. */
export class Surveyor {
  readonly #clients = new Map<string, StatusClient>();
  /** From the last survey, so that the next one succeeds after all given endpoints have failed. */
  #discovered: readonly string[] = [];

  constructor(private readonly credentials: ClientCredentials) {}

  /** Never rejects. */
  async survey(endpoints: readonly string[], options: CallOptions): Promise<Survey> {
    const brief = { ...options, timeoutMs: Math.min(options.timeoutMs, discoveryTimeoutMs) };
    const [replicas, earlier] = await Promise.all([
      Promise.all(endpoints.map((endpoint) => this.fetch(endpoint, options))),
      Promise.all(this.#discovered.map((endpoint) => this.fetch(endpoint, brief))),
    ]);
    const answers = answersOf([...replicas, ...earlier]);
    if (answers.length > 0) {
      const covered = [...endpoints, ...answersOf(replicas).map(({ address }) => address)];
      const named = new Set([
        ...membersOf(answers).map(({ address }) => address),
        ...answers.flatMap(({ view }) => (view === null ? [] : [view.primary, view.backup])),
      ]);
      this.#discovered = [...named]
        .filter((address) => address !== null)
        .filter((address) => !covered.includes(address));
    }
    const discovered = await Promise.all(
      this.#discovered.map(
        async (address) => earlier.find(({ endpoint }) => endpoint === address) ?? this.fetch(address, brief),
      ),
    );
    this.#closeExcept([...endpoints, ...this.#discovered]);
    return { replicas, discovered };
  }

  /** Fetches the status of one endpoint. Never rejects. */
  async fetch(endpoint: string, options: CallOptions): Promise<EndpointStatus> {
    try {
      const client = this.#clients.get(endpoint) ?? new StatusClient(endpoint, this.credentials);
      this.#clients.set(endpoint, client);
      return await client.getStatus(options);
    } catch (error) {
      // A replica can name an invalid address, or one to which the token must not be sent.
      return { endpoint, reachable: false, problem: errorMessage(error) };
    }
  }

  close(): void {
    this.#closeExcept([]);
  }

  #closeExcept(kept: readonly string[]): void {
    for (const [endpoint, client] of this.#clients) {
      if (kept.includes(endpoint)) continue;
      client.close();
      this.#clients.delete(endpoint);
    }
  }
}
