import { readFile } from 'node:fs/promises';
import { request as plainRequest, type RequestListener, type IncomingMessage } from 'node:http';
import { request as tlsRequest } from 'node:https';
import { json, text } from 'node:stream/consumers';
import { z } from 'zod';
import { Clerk } from '../../../client/clerk.js';
import { realClock } from '../../../nodejs/clock.js';
import { clusterView } from '../../../page/cluster-view.js';
import { EventLog, healthFact, leaderFacts, memberFacts, type Fact } from '../../../page/events.js';
import { Feed, statusSource, type Answer } from '../../../page/feed.js';
import type { ClusterView, DevAction, Frame } from '../../../page/protocol.js';
import { PageError, pageSite, parseBody } from '../../../page/site.js';
import { parseAddress } from '../../../rpc/address.js';
import { openClientChannel, type ClientTls } from '../../../rpc/client-channel.js';
import type { DevCluster } from '../cluster.js';
import type { DevGroups } from '../groups.js';
import type { DevPlan } from '../plan.js';
import { Demo, demoObstacle } from './demo.js';
import { Faults } from './faults.js';
import { actOnGroup } from './group-actions.js';
import { Load } from './load.js';

const devAction = z.discriminatedUnion('kind', [
  z.object({ kind: z.enum(['kill', 'pause', 'start', 'isolate', 'reconnect']), id: z.int() }),
  z.object({ kind: z.enum(['cut', 'heal']), ends: z.tuple([z.int(), z.int()]) }),
  z.object({ kind: z.literal('load'), writesPerSecond: z.int().min(0).max(1000) }),
  z.object({ kind: z.enum(['restore', 'start-demo', 'stop-demo']) }),
]);

const factsOf = ({ members, headline, majority }: ClusterView): Fact[] => [
  ...members.map(({ id, health, process }) => ({
    ...healthFact(
      `replica ${id}`,
      health !== 'down',
      `Replica ${id} is responding again.`,
      `Replica ${id} is not responding.`,
    ),
    isReported: process === 'killed' || process === 'paused',
  })),
  // During an election the store neither serves nor has failed.
  ...(headline.level === 'bad' || members.some(({ health }) => health === 'serving')
    ? [
        healthFact(
          'store',
          headline.level !== 'bad',
          'The store is available again.',
          'The store stopped accepting writes.',
        ),
      ]
    : []),
  ...leaderFacts(members.find(({ isLeader }) => isLeader)?.id),
  ...(majority === undefined
    ? []
    : memberFacts(
        members.map(({ id }) => id),
        members.filter(({ isVoter }) => isVoter).map(({ id }) => id),
      )),
];

/** The page of the whole cluster, with its faults, its load and the scripted minute. */
export class DevSite {
  readonly answer: RequestListener;
  readonly #log = new EventLog();
  readonly #faults: Faults;
  readonly #load: Load;
  readonly #feed: Feed;
  #view = clusterView([]);
  #demo: Demo | undefined;

  constructor(
    cluster: DevCluster,
    groups: DevGroups,
    private readonly plan: DevPlan,
  ) {
    const { credentials } = plan;
    const ownAddresses = () => cluster.replicas.map(({ process }) => process.address);
    this.#faults = new Faults(
      () => new Map(cluster.replicas.map(({ id, process }) => [id, process])),
      this.#log,
    );
    this.#load = new Load(
      () => new Clerk({ endpoints: plan.addresses, ...credentials, timeoutMs: Infinity }),
    );
    this.#feed = new Feed({
      intervalPerReplicaMs: 80,
      addresses: (answers) =>
        [
          ...ownAddresses(),
          ...answers.flatMap(({ status, isCurrent }) =>
            isCurrent ? status.peers.map(({ address }) => address) : [],
          ),
        ].filter(Boolean),
      open: (address) => statusSource(openClientChannel(parseAddress(address), credentials)),
      describe: (answers) => this.#describe(answers),
    });
    this.answer = pageSite({
      feed: this.#feed,
      isOwnName: () => false,
      // The replicas of `dev` have no users. With TLS, the listener has checked the certificate.
      authenticate: () => undefined,
      calls: {
        read: (body) => forward('read', body, this.#bestReplica(), credentials.tls),
        write: (body) => forward('write', body, this.#bestReplica(), credentials.tls),
        shards: (body) => forward('shards', body, this.#bestReplica(), credentials.tls),
        space: (body) => forward('space', body, this.#bestReplica(), credentials.tls),
        change: (body) => forward('change', body, this.#bestReplica(), credentials.tls),
        traffic: (body) => forward('traffic', body, this.#bestReplica(), credentials.tls),
        group: (body) => actOnGroup(groups, body),
        dev: (body) => this.#act(parseBody(devAction, body)),
      },
    });
  }

  close(): void {
    this.#demo?.stop();
    this.#load.close();
  }

  #describe(answers: readonly Answer[]): Omit<Frame, 'points'> {
    const view = this.#faults.annotate(clusterView(answers));
    this.#view = view;
    this.#log.observe(factsOf(view));
    const { writesPerSecond } = this.#load;
    return {
      ...view,
      events: this.#log.events,
      host: { kind: 'dev', writesPerSecond, demoObstacle: demoObstacle(view), demo: this.#demo?.progress },
    };
  }

  #bestReplica(): string {
    const { members } = this.#view;
    const best =
      members.find(({ isLeader }) => isLeader) ??
      members.find(({ health }) => health === 'serving') ??
      members.find(({ health }) => health !== 'down');
    if (best === undefined) throw new PageError(503, 'No replica is responding.');
    return best.address;
  }

  #act(action: DevAction): void {
    switch (action.kind) {
      case 'kill':
      case 'pause':
      case 'start':
        this.#faults[action.kind](action.id);
        break;
      case 'cut':
      case 'heal':
        this.#requireLinks();
        this.#faults.setLink(action.ends, action.kind === 'cut');
        break;
      case 'isolate':
      case 'reconnect':
        this.#requireLinks();
        this.#faults.setLinksOf(
          action.id,
          this.#view.members.map(({ id }) => id),
          action.kind === 'isolate',
        );
        break;
      case 'load':
        this.#load.setRate(action.writesPerSecond);
        break;
      case 'restore':
      case 'stop-demo':
        this.#demo?.stop();
        this.#faults.restore();
        break;
      case 'start-demo':
        this.#startDemo();
    }
  }

  #requireLinks(): void {
    if (this.plan.viewService !== undefined)
      throw new PageError(409, 'Links cannot be cut with the primary-backup engine.');
  }

  #startDemo(): void {
    const obstacle = demoObstacle(this.#view);
    if (obstacle !== '') throw new PageError(409, obstacle);
    this.#demo?.stop();
    this.#load.forget();
    // The script needs the current leader, also after the last page is closed.
    const stopViewing = this.#feed.add({ send: () => undefined, end: () => this.#demo?.stop() });
    this.#demo = new Demo(
      { faults: this.#faults, load: this.#load, view: () => this.#view, log: this.#log, clock: realClock },
      stopViewing,
    );
  }
}

const limitsMs = { read: 2000, shards: 3000, write: 10_000, space: 14_500, traffic: 5000, change: 5000 };

/** Passes a call to the page of a replica, and returns its reply. @throws PageError */
export async function forward(
  name: keyof typeof limitsMs,
  body: unknown,
  address: string,
  tls: ClientTls | undefined,
): Promise<unknown> {
  const [ca, cert, key] = await Promise.all(
    [tls?.ca, tls?.cert, tls?.key].map(async (path) => path && readFile(path)),
  );
  const options = {
    method: 'POST',
    headers: { 'synod-page': '1' },
    signal: AbortSignal.timeout(limitsMs[name]),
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
