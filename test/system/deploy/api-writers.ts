import { expect } from 'chai';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.js';

const configMaps = '/api/v1/namespaces/default/configmaps';
const waitLimitMs = 300_000;

interface ConfigMap {
  metadata: { name: string; resourceVersion: string };
}

/** Keeps creating objects at each API server, and remembers those that were acknowledged. */
export class ApiWriters {
  readonly #agent: Agent;
  /** The resource version of each object. */
  readonly #created = new Map<string, string>();
  readonly #lastWriteMs = new Map<string, number>();
  readonly #loops: Promise<void>[];
  #longestPauseMs = 0;
  #isOver = false;

  /** @param kubeconfig the text of kubeadm's admin.conf */
  constructor(
    private readonly hosts: readonly string[],
    kubeconfig: string,
  ) {
    const dataOf = (name: string) =>
      Buffer.from(new RegExp(`${name}-data: (.*)`).exec(kubeconfig)![1]!, 'base64');
    const ca = dataOf('certificate-authority');
    const cert = dataOf('client-certificate');
    const key = dataOf('client-key');
    this.#agent = new Agent({ keepAlive: true, ca, cert, key });
    this.#loops = hosts.map((host) => this.#write(host));
  }

  /** Each API server must accept a new write, and have all earlier ones. */
  async expectAllWrites(step: string): Promise<void> {
    const sinceMs = performance.now();
    for (const host of this.hosts) {
      await until(`${host} accepts a write`, waitLimitMs, () =>
        (this.#lastWriteMs.get(host) ?? 0) > sinceMs ? true : undefined,
      );
      const expected = [...this.#created];
      const { items } = JSON.parse(await this.#call(host, 'GET')) as { items: ConfigMap[] };
      const found = new Map(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]));
      expect(expected.filter(([name, version]) => found.get(name) !== version)).to.deep.equal([]);
    }
    const pauseMs = Math.round(this.#longestPauseMs);
    console.log(`    ${step}: ${this.#created.size} writes so far, at most ${pauseMs} ms without one`);
    this.#longestPauseMs = 0;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    this.#agent.destroy();
    await Promise.all(this.#loops);
  }

  async #write(host: string): Promise<void> {
    for (let count = 0; !this.#isOver; count += 1) {
      const name = `map-${host}-${count}`;
      // The outcome of a failed request is unknown.
      const response = await this.#call(host, 'POST', { metadata: { name } }).catch(() => undefined);
      if (response !== undefined) {
        this.#created.set(name, (JSON.parse(response) as ConfigMap).metadata.resourceVersion);
        const nowMs = performance.now();
        if (this.#lastWriteMs.size > 0)
          this.#longestPauseMs = Math.max(
            this.#longestPauseMs,
            nowMs - Math.max(...this.#lastWriteMs.values()),
          );
        this.#lastWriteMs.set(host, nowMs);
      }
      await sleep(200);
    }
  }

  #call(host: string, method: string, body?: object): Promise<string> {
    const options = { method, agent: this.#agent, headers: { 'content-type': 'application/json' } };
    return new Promise((done, fail) => {
      request(`https://${host}:6443${configMaps}`, options, (response) => {
        text(response).then(
          (content) => (response.statusCode! < 300 ? done(content) : fail(new Error(content))),
          fail,
        );
      })
        .on('error', fail)
        .end(body && JSON.stringify(body));
    });
  }
}
