import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { KVServiceService as definition } from '../../../../gen/synod/kv/v1/kv.js';
import type { Clerk } from '../../../../src/index.js';
import { toCallError, type CallCode } from '../../../../src/rpc/call-error.js';
import { unaryCall } from '../../../../src/rpc/channel.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { expectValue } from '../key-value-cluster.js';
import { disturbedMs, scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { PrimaryBackupCluster, type ServerOptions } from './cluster.js';
import { Relay, type RelayCut } from './relay.js';

const suite = 'primary-backup';
/** The time that the old primary has for an answer to a delayed Get. */
const answerMs = disturbedMs(2000);
/** An isolated primary does not know that it should reject its clients, so their attempts need a timeout. */
const attemptTimeoutMs = 1000;

/** Counts the unary Gets that a server receives, and those of all clients that it may answer, because its backup has confirmed its role. */
class Gets {
  arrived = 0;
  confirmed = 0;

  readonly serverOptions: ServerOptions = {
    injectFault: (path) => {
      if (path === '/synod.kv.v1.KVService/Get') this.arrived += 1;
      return undefined;
    },
    trace: (event) => {
      if (event === 'read-confirmed') this.confirmed += 1;
    },
  };
}

/** Connects to a server. Unlike the channels of a clerk, this one stays connected to a server that is silent for seconds. */
async function connectedTo(address: string): Promise<Client> {
  const channel = new Client(address, credentials.createInsecure());
  await promisify(channel.waitForReady.bind(channel))(Date.now() + hangLimitMs);
  return channel;
}

/** Gets "a". Resolves with the code of the error, or with OK. */
async function getFrom(channel: Client, signal: AbortSignal): Promise<CallCode | 'OK'> {
  try {
    await unaryCall(channel, definition.get)({ key: 'a' }, { timeoutMs: hangLimitMs, signal });
    return 'OK';
  } catch (error) {
    return toCallError(error).code;
  } finally {
    channel.close();
  }
}

interface CutOff {
  /** Gets that clients send to server 0. */
  readonly gets: Gets;
  /** A clerk that uses server 0 as the primary. */
  readonly clerk: Clerk;
  /** Lets a delayed Get arrive at server 0, and resolves with its result. */
  readonly deliverGet: () => Promise<CallCode | 'OK'>;
}

/**
 * Starts server 0 as the primary and server 1 as its backup. Clients and servers connect to server 0 through
 * relays, and server 0 connects to the view service through another, which is then cut. Returns when server 1 is the primary and
 * server 0 still has the old view.
 */
async function cutOff(cluster: PrimaryBackupCluster, cut: RelayCut, relays: Relay[]): Promise<CutOff> {
  const alias = await Relay.start(cluster.path('alias'), cluster.path('view'));
  const front = await Relay.start(cluster.path('0'), cluster.path('0-behind'));
  const peerFront = await Relay.start(`${cluster.path('0')}.peer`, `${cluster.path('0-behind')}.peer`);
  relays.push(alias, front, peerFront);
  const gets = new Gets();
  await cluster.startServer(0, {
    listen: `unix:${cluster.path('0-behind')}`,
    viewService: `unix:${cluster.path('alias')}`,
    ...gets.serverOptions,
  });
  await cluster.untilView(0, undefined);
  await cluster.startServer(1);
  await cluster.untilView(0, 1);
  await cluster.untilSettled();

  const clerk = cluster.clerk(attemptTimeoutMs);
  await clerk.put('a', '1');
  await expectValue(clerk, 'a', '1');
  expect(gets.confirmed, 'Gets confirmed at the primary').to.be.above(0);
  // Only the Gets after the cut count.
  gets.arrived = 0;
  const channel = await connectedTo(cluster.address(0));
  alias.cut(cut);
  front.hold();
  peerFront.hold();
  const abandon = new AbortController();
  const lateGet = getFrom(channel, abandon.signal);
  await cluster.untilView(1, undefined);
  await cluster.untilSettled();
  expect(cluster.server(0).status().view, 'the view of server 0').to.include({
    viewNumber: 2,
    role: 'primary',
  });
  const deliverGet = async () => {
    front.release();
    peerFront.release();
    await eventually('the delayed Get arrives at the old primary', () => gets.arrived > 0);
    await Promise.race([lateGet, sleep(answerMs)]);
    abandon.abort();
    return lateGet;
  };
  return { gets, clerk, deliverGet };
}

/** Server 0 does not answer the Get. */
async function expectRefused({ gets, deliverGet }: CutOff): Promise<void> {
  const { arrived, confirmed } = gets;
  expect(arrived, 'Gets received').to.equal(0);
  expect(await deliverGet(), 'the late Get').to.be.oneOf(['UNAVAILABLE', 'CANCELLED']);
  expect(gets.confirmed, 'Gets confirmed at the old primary').to.equal(confirmed);
}

describe('primary-backup', () => {
  const cutOffScenario = (
    title: string,
    serverCount: number,
    body: (cluster: PrimaryBackupCluster, relays: Relay[]) => Promise<void>,
  ) =>
    scenario(suite, title, timeoutMs, async ({ random, observe }) => {
      const relays: Relay[] = [];
      try {
        await PrimaryBackupCluster.with({ serverCount, random }, (cluster) => body(observe(cluster), relays));
      } finally {
        await Promise.all(relays.map((relay) => relay.close()));
      }
    });

  cutOffScenario('Old primary does not serve Gets', 2, async (cluster, relays) => {
    const given = await cutOff(cluster, 'silent', relays);
    const other = cluster.clerk();
    await other.put('a', '111');
    await expectValue(other, 'a', '111');
    await expectRefused(given);
    await expectValue(given.clerk, 'a', '111');
    await cluster.expectAgreement();
  });

  cutOffScenario('Partitioned old primary does not complete Gets', 3, async (cluster, relays) => {
    const given = await cutOff(cluster, 'broken', relays);
    await cluster.startServer(2);
    await cluster.untilView(1, 2);
    await cluster.expectAgreement();
    const other = cluster.clerk();
    await other.put('a', '2');
    await expectValue(other, 'a', '2');
    // Now the old primary cannot reach its backup either.
    cluster.kill(1);
    await expectRefused(given);
    await expectValue(given.clerk, 'a', '2');
    expect(cluster.view.primary).to.equal(2);
    await cluster.expectAgreement();
  });
});
