import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { runCommand } from '../processes/command.js';
import { takeTurns } from '../../server/monitoring/lock-turns.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { AlertLab, ofMachine, type Member } from './alerts-lab.js';
import { commitDelay, etcdDashboardQueries } from './alerts-of-etcd.js';
import type { Prometheus } from './prometheus.js';

/** These can hold after a replica has stalled. */
const ofContact = /Down|Members|Leader|Elections|Serving|Unreachable|NoFailureTolerated/;

const dashboard = readFileSync('deploy/monitoring/dashboard.json', 'utf8');
const ourQueries: string[] = Array.from(dashboard.matchAll(/(?<="expr": )"(\\.|[^"])*"/g), ([text]) =>
  String(JSON.parse(text)).replaceAll('$job', 'synod-etcd-1').replaceAll('$__rate_interval', '5m'),
);
/** The clusters here have no certificates. */
const queries = [...etcdDashboardQueries, ...ourQueries].filter((query) => !query.includes('certificate'));

const value = 'v'.repeat(2000);

async function fill({ client }: Member, keyCount: number): Promise<void> {
  const batchSize = 100;
  for (let first = 0; first < keyCount; first += batchSize) {
    const batch = Array.from({ length: batchSize }, (_, index) => puts(`key ${first + index}`, value));
    await client.txn(txn([], batch));
  }
}

/** Overwrites scattered keys 300 times per second, or as often as the machine can. */
async function overwrite({ client }: Member, keyCount: number, seconds: number): Promise<void> {
  const writers = 15;
  const overwriteShare = async (writer: number): Promise<void> => {
    const startMs = performance.now();
    for (let round = 0; round < 20 * seconds; round += 1) {
      const number = ((round * writers + writer) * 7919) % keyCount;
      await client.put(put(`key ${number}`, value));
      await sleep(Math.max(0, startMs + 50 * round - performance.now()));
    }
  };
  await Promise.all(Array.from({ length: writers }, (_, writer) => overwriteShare(writer)));
}

/** Each command is a new client. */
async function operate({ address, client }: Member): Promise<void> {
  for (const words of [['get', 'key 0'], ['put', 'key 1', 'value'], ['status'], ['du']]) {
    const { exit, stderr } = await runCommand([...words, '--endpoints', address]);
    expect(exit, stderr).to.equal(0);
  }
  const { header } = await client.range(range('key 0'));
  await client.compact({ revision: header?.revision ?? 0n, physical: true });
}

/** Returns the queries for which no series passes the check. */
async function queriesWithout(prometheus: Prometheus, check: (value: number) => boolean): Promise<string[]> {
  const results = await Promise.all(queries.map((query) => prometheus.values(query)));
  return queries.filter((_, index) => results[index]?.some(check) !== true);
}

async function hasStalled(prometheus: Prometheus): Promise<boolean> {
  const roundTrips = 'etcd_network_peer_round_trip_time_seconds';
  const signs = await prometheus.values(`
    increase(synod_late_heartbeats_total[1h]) > 0
    or max_over_time(scrape_duration_seconds[1h]) > 0.25
    or ${roundTrips}_count > ignoring (le) ${roundTrips}_bucket{le="0.25"}`);
  return signs.length > 0;
}

async function expectNoCondition(prometheus: Prometheus, phase: string): Promise<void> {
  const held = await prometheus.everActive();
  const isStalled = await hasStalled(prometheus);
  const excused = held.filter((name) => ofMachine.test(name) || (isStalled && ofContact.test(name)));
  if (excused.length > 0) console.log(`      ${phase}, at a load of ${loadavg()[0]}: ${excused.join(', ')}`);
  expect(held, phase).to.have.members(excused);
}

/** `alerts.soak.test.ts` makes each alert fire. */
describe("Our alerts and dashboard and etcd's, with Prometheus", function () {
  this.timeout(5 * hangLimitMs);
  let lab: AlertLab;
  beforeEach(() => (lab = new AlertLab()));
  afterEach(() => lab.close());

  const small = { keyCount: 100, busySeconds: 5, hasStateFile: false };
  // etcd's alert on fragmentation ignores a store below 100 MiB.
  const large = { keyCount: 60_000, busySeconds: 20, hasStateFile: true };

  for (const { keyCount, busySeconds, hasStateFile } of isExhaustive ? [small, large] : [small]) {
    it(`find nothing wrong with ${keyCount} keys, idle or busy with writes, locks and commands`, async () => {
      const members = await lab.startCluster(3);
      const [member] = members;
      await fill(member, keyCount);
      const prometheus = await lab.monitor(members);
      await expectNoCondition(prometheus, 'idle');
      expect(await queriesWithout(prometheus, () => true), 'without a series').to.deep.equal([]);

      const [lockLimitSeconds, campaignLimitSeconds] = await Promise.all([
        takeTurns(member.client, 'Lock'),
        takeTurns(member.client, 'Campaign'),
        overwrite(member, keyCount, busySeconds),
        operate(member),
      ]);
      await prometheus.scrapedAgain();
      await expectNoCondition(prometheus, 'busy');
      const withoutNumber = await queriesWithout(prometheus, Number.isFinite);
      expect(withoutNumber, 'without a number').to.deep.equal(hasStateFile ? [] : [commitDelay]);
      const secondsOf = async (method: string): Promise<number | undefined> =>
        (await prometheus.values(`grpc_server_handling_seconds_sum{grpc_method="${method}"}`))[0];
      expect(await secondsOf('Lock')).to.be.below(lockLimitSeconds);
      expect(await secondsOf('Campaign')).to.be.below(campaignLimitSeconds);
    });
  }

  it('fire when the majority is lost', async () => {
    const members = await lab.startCluster(2);
    const prometheus = await lab.monitor(members);
    members[0].command.kill('SIGKILL');
    for (const name of ['SynodReplicaDown', 'SynodNotServing', 'etcdInsufficientMembers', 'etcdNoLeader'])
      await prometheus.fired(name);
  });
});
