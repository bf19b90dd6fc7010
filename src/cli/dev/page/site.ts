import { readFile } from 'node:fs/promises';
import { request as plainRequest, type RequestListener, type IncomingMessage } from 'node:http';
import { request as tlsRequest } from 'node:https';
import { json, text } from 'node:stream/consumers';
import { z } from 'zod';
import { Clerk } from '../../../client/clerk.js';
import { realClock } from '../../../nodejs/clock.js';
import type { ClusterView, DevAction, DevControls } from '../../../page/protocol.js';
import { PageError, pageSite, parseBody } from '../../../page/site.js';
import type { ClientTls } from '../../../rpc/client-channel.js';
import type { DevCluster } from '../cluster.js';
import type { DevGroups } from '../groups.js';
import type { DevPlan } from '../plan.js';
import { Demo, demoObstacle } from './demo.js';
import { actOnGroup } from './group-actions.js';
import { groupOfLoad, Load } from './load.js';
import { Panels } from './panels.js';

const devAction = z.discriminatedUnion('kind', [
  z.object({ kind: z.enum(['kill', 'pause', 'start', 'isolate', 'reconnect']), id: z.int() }),
  z.object({ kind: z.enum(['cut', 'heal']), ends: z.tuple([z.int(), z.int()]) }),
  z.object({ kind: z.literal('load'), writesPerSecond: z.int().min(0).max(1000) }),
  z.object({ kind: z.enum(['restore', 'start-demo', 'stop-demo', 'dismiss-verdict']) }),
]);

const hangCheckMs = 200;

/** The page of the whole cluster, with its faults, its load and the scripted minute. */
export class DevSite {
  readonly answer: RequestListener;
  readonly #panels: Panels;
  readonly #load: Load;
  #demo: Demo | undefined;

  constructor(
    cluster: DevCluster,
    groups: DevGroups,
    private readonly plan: DevPlan,
  ) {
    const { credentials } = plan;
    this.#panels = new Panels(cluster, groups, credentials, (view) => this.#controls(view));
    this.#load = new Load(
      () => new Clerk({ endpoints: plan.addresses, ...credentials, timeoutMs: Infinity }),
    );
    this.answer = pageSite({
      feed: this.#panels,
      isOwnName: () => false,
      // With TLS, the listener has checked the certificate.
      authenticate: () => this.#requireNoUsers(),
      calls: {
        read: (body) => this.#read('read', body),
        write: async (body) => forward('write', body, await this.#bestReplica(), credentials.tls),
        shards: async (body) => forward('shards', body, await this.#shardsReplica(), credentials.tls),
        space: (body) => this.#read('space', body),
        value: (body) => this.#read('value', body),
        history: (body) => this.#read('history', body),
        leases: (body) => this.#read('leases', body),
        undo: async (body) => forward('undo', body, await this.#bestReplica(), credentials.tls),
        traffic: (body) => this.#read('traffic', body),
        group: (body) => actOnGroup(groups, this.#panels, body),
        dev: (body) => this.#act(parseBody(devAction, body)),
      },
    });
  }

  close(): void {
    this.#demo?.stop();
    this.#load.close();
  }

  #controls(view: ClusterView): DevControls {
    return {
      kind: 'dev',
      writesPerSecond: this.#load.writesPerSecond,
      demoObstacle: demoObstacle(view),
      demo: this.#demo?.progress,
      verdict: this.#demo?.verdict,
    };
  }

  /** Only a replica that serves knows which groups respond. */
  async #shardsReplica(): Promise<string> {
    const isServing = this.#panels.shown.view.members.some(({ health }) => health === 'serving');
    const other = isServing ? undefined : await this.#panels.otherReplica();
    return other ?? this.#bestReplica();
  }

  async #bestReplica(): Promise<string> {
    const { members } = this.#panels.shown.view;
    const best =
      members.find(({ isLeader }) => isLeader) ??
      members.find(({ health }) => health === 'serving') ??
      members.find(({ health }) => health !== 'down');
    const address = best?.address ?? (await this.#panels.otherReplica());
    if (address === undefined) throw new PageError(503, 'No replica is responding.');
    return address;
  }

  /** Asks a second replica if the first one turns out to hang. */
  async #read(name: keyof typeof limitsMs, body: unknown): Promise<unknown> {
    const { tls } = this.plan.credentials;
    const first = await this.#bestReplica();
    const { shown } = this.#panels;
    const hung = new AbortController();
    const watch = setInterval(() => {
      if (shown.view.members.some(({ address, health }) => address === first && health === 'down'))
        hung.abort();
    }, hangCheckMs);
    try {
      return await forward(name, body, first, tls, hung.signal);
    } catch (error) {
      if (!hung.signal.aborted) throw error;
      return await forward(name, body, await this.#bestReplica(), tls);
    } finally {
      clearInterval(watch);
    }
  }

  async #act(action: DevAction): Promise<void> {
    const { faults, view } = this.#panels.shown;
    switch (action.kind) {
      case 'kill':
      case 'pause':
      case 'start':
        faults[action.kind](action.id);
        break;
      case 'cut':
      case 'heal':
        this.#requireLinks();
        faults.setLink(action.ends, action.kind === 'cut');
        break;
      case 'isolate':
      case 'reconnect':
        this.#requireLinks();
        faults.setLinksOf(
          action.id,
          view.members.map(({ id }) => id),
          action.kind === 'isolate',
        );
        break;
      case 'load':
        this.#load.setRate(action.writesPerSecond);
        break;
      case 'restore':
      case 'stop-demo':
        this.#demo?.stop();
        this.#panels.undoFaults();
        break;
      case 'dismiss-verdict':
        if (this.#demo?.verdict !== undefined) this.#demo = undefined;
        break;
      case 'start-demo':
        await this.#startDemo();
    }
  }

  /** `dev` has no credentials of a user, so replicas with users would look dead on its page. */
  #requireNoUsers(): void {
    if (!this.#panels.shown.isRefused) return;
    const { addresses, credentials } = this.plan;
    const url = `${credentials.tls ? 'https' : 'http'}://${addresses[0] ?? ''}/`;
    throw new PageError(403, `This cluster has users. Sign in on the page of a replica, such as ${url}`);
  }

  #requireLinks(): void {
    if (this.plan.viewService !== undefined)
      throw new PageError(409, 'Links cannot be cut with the primary-backup engine.');
  }

  /** Turns the page to the group that holds the keys of the load. */
  async #startDemo(): Promise<void> {
    const panels = this.#panels;
    const requireFit = (view: ClusterView): void => {
      if (demoObstacle(view) !== '') throw new PageError(409, demoObstacle(view));
    };
    requireFit(panels.shown.view);
    const map = await panels.map();
    const group = groupOfLoad(map);
    if (group === undefined)
      throw new PageError(
        409,
        'The keys of the demo are moving, or in several groups. Run: synod shard move demo-load/ 1',
      );
    const panel = panels.of(group, map);
    // The script needs the current leader, also after the last page is closed.
    const stopFollowing = await panel.follow();
    try {
      requireFit(panel.view);
    } catch (error) {
      stopFollowing();
      throw error;
    }
    this.#demo?.stop();
    panels.undoFaults();
    panels.show(panel);
    this.#load.forget();
    const stage = {
      group,
      holdsKeys: async () => groupOfLoad(await panels.map()) === group,
      faults: panel.faults,
      load: this.#load,
      view: () => panel.view,
      log: panel.log,
      clock: realClock,
    };
    this.#demo = new Demo(stage, stopFollowing);
  }
}

const limitsMs = {
  read: 14_500,
  value: 14_500,
  history: 14_500,
  leases: 14_500,
  undo: 5000,
  shards: 6000,
  write: 10_000,
  space: 14_500,
  traffic: 10_000,
};

/** Passes a call to the page of a replica, and returns its reply. @throws PageError */
export async function forward(
  name: keyof typeof limitsMs,
  body: unknown,
  address: string,
  tls: ClientTls | undefined,
  signal?: AbortSignal,
): Promise<unknown> {
  const [ca, cert, key] = await Promise.all(
    [tls?.ca, tls?.cert, tls?.key].map(async (path) => path && readFile(path)),
  );
  const timeout = AbortSignal.timeout(limitsMs[name]);
  const options = {
    method: 'POST',
    headers: { 'synod-page': '1' },
    signal: signal === undefined ? timeout : AbortSignal.any([timeout, signal]),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request =
      tls === undefined
        ? plainRequest(`http://${address}/page/${name}`, options, resolve)
        : tlsRequest(
            `https://${address}/page/${name}`,
            { ...options, ca, cert, key, allowPartialTrustChain: true },
            resolve,
          );
    const doubt = name === 'write' ? ' The write may or may not take effect.' : '';
    request.on('error', () => reject(new PageError(503, `${address} is not responding.${doubt}`)));
    request.end(JSON.stringify(body));
  });
  if (response.statusCode !== 200)
    throw new PageError(response.statusCode ?? 502, (await text(response)).trim());
  return json(response);
}
