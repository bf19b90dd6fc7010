import { expect } from 'chai';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  GetStatusResponse,
  InspectServiceService as inspection,
  Leader,
  Storage,
  View,
} from '../../gen/synod/inspect/v1/inspect.js';
import { CallStats } from '../../src/check/load/call-stats.js';
import { createCheckReport } from '../../src/cli/check/report.js';
import type { CheckVerdict } from '../../src/cli/check/verdict.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { freePorts } from '../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { runClient } from '../support/run-client.js';
import { serve } from '../support/served.js';
import { timingOut } from '../support/timing-out.js';
import { runCommandLine } from './fake-terminal.js';
import { documentedFields, expectDocumented, quoted, table } from './interface-page.js';

type Fields = Readonly<Record<string, unknown>>;

/** The status of a replica with a data directory. */
const durableStatus: GetStatusResponse = {
  ...GetStatusResponse.decode(new Uint8Array(0)),
  storage: { ...Storage.decode(new Uint8Array(0)), snapshotThrough: 1023, hasSpace: true },
  agreedCheckpoint: { slot: 1024, digest: 'ab' },
  trouble: 'some trouble',
  leader: { ...Leader.decode(new Uint8Array(0)), replicaId: 2, ballot: '3.2', phase: 'following' },
  view: { ...View.decode(new Uint8Array(0)), viewNumber: 3, primary: 'a:1', role: 'primary' },
};

/** A check result without a verdict. */
const someCheck = {
  plan: {
    target: { endpoints: [] },
    clientCount: 1,
    durationMs: 1,
    ratePerSecond: 1,
    timeoutMs: 1,
    keyPrefix: '',
    keyCount: 1,
    seed: 1,
    pictureFile: '',
    historyFile: '',
    alwaysWritesHistory: false,
  },
  stats: new CallStats({ now: () => 0 }),
  history: [],
  interrupted: false,
  ...{ pictureFile: null, historyFile: null, writeErrors: [] },
};

const fieldsOf = (object: unknown): string[] => Object.keys(object as Fields);

describe('The JSON fields in docs/reference/output.md', () => {
  let cluster: LocalCluster;
  const runJson = async (...commandLine: string[]) => {
    const { stdout } = await runClient([
      ...commandLine,
      '--json',
      '--endpoints',
      cluster.endpoints.join(','),
    ]);
    return JSON.parse(stdout) as Fields;
  };

  before(async () => {
    cluster = await startLocalCluster(1);
  });
  after(() => cluster.close());

  it('match the output of reads and writes', async () => {
    expectDocumented(await runJson('put', 'key', 'value'), '`put`, `append`');
    expectDocumented(await runJson('append', 'key', 'x'), '`put`, `append`');
    expectDocumented(await runJson('puthash', 'hash', 'x'), '`puthash`');
    expectDocumented(await runJson('get', 'key'), '`get`, found');
    expectDocumented(await runJson('get', 'nothing'), '`get`, missing');
  });

  it('match the output of status', async () => {
    const [port] = await freePorts(1);
    const endpoints = [...cluster.endpoints, `127.0.0.1:${port}`].join(',');
    const { stdout } = await runClient(['status', '--json', '--endpoints', endpoints]);
    const status = JSON.parse(stdout) as Fields;
    expectDocumented(status, '`status`');
    expectDocumented(status['summary'], '`summary`');
    const [reached, unreached] = status['replicas'] as [Fields, Fields];
    expectDocumented(reached, 'each of `replicas`, reachable');
    expectDocumented(unreached, 'each of `replicas`, unreachable');
    const [peer] = reached['peers'] as [Fields];
    expectDocumented(peer, 'each of `peers`');
    expectDocumented(reached['refusals'], '`refusals`');
  });

  it('match the status of a replica with a data directory, and are null in memory', async () => {
    const reported = async (endpoint: string): Promise<Fields> => {
      const { stdout } = await runClient(['status', '--json', '--endpoints', endpoint]);
      return (JSON.parse(stdout) as { replicas: [Fields] }).replicas[0];
    };
    const durable = await serve((server) =>
      serveUnary(server, inspection.getStatus, () => Promise.resolve(durableStatus)),
    );
    try {
      const status = await reported(durable.address);
      expectDocumented(status, 'each of `replicas`, reachable');
      expectDocumented(status['storage'], '`storage`');
      expect(status['storage']).to.include({ snapshotThrough: 1023, hasSpace: true });
      expectDocumented(status['agreedCheckpoint'], '`agreedCheckpoint`');
      expect(status['trouble']).to.equal('some trouble');
      expectDocumented(status['leader'], '`leader`');
      expectDocumented(status['view'], '`view` of a replica');
      expect(status['view']).to.include({ viewNumber: 3, primary: 'a:1', backup: null });
    } finally {
      await durable.close();
    }
    expect(await reported(cluster.endpoints[0]!)).to.include({
      storage: null,
      agreedCheckpoint: null,
      trouble: '',
      view: null,
    });
  });

  it('match the output of snapshot commands', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'synod-interface-'));
    try {
      const [file, target] = [join(directory, 'backup'), join(directory, 'restored')];
      expectDocumented(await runJson('snapshot', 'save', file), '`snapshot save`');
      const restore = ['snapshot', 'restore', file, '--data-dir', target, '--replicas', '1', '--json'];
      const restored = JSON.parse((await runCommandLine(restore)).stdout) as Fields;
      expectDocumented(restored, '`snapshot restore`');
      expect(
        Object.keys(JSON.parse(await readFile(join(target, 'dev.json'), 'utf8')) as Fields),
      ).to.deep.equal(
        table('## Data directories', 'Field of `dev.json`', 'Meaning').map(([field]) => quoted(field!)[0]),
      );
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('match the output of check', async () => {
    const report = await runJson('check', '--duration', '200ms');
    expectDocumented(report, '`check`');
    for (const object of ['calls', 'transactions', 'latencyMs']) {
      expectDocumented(report[object], `\`${object}\``);
    }
    const reportOn = (verdict: CheckVerdict): Fields => ({
      ...createCheckReport({ ...someCheck, verdict }),
    });
    const violated = reportOn({ kind: 'violated', key: 'k', explanation: '', picture: '', steps: 1 });
    expectDocumented(violated['violation'], '`violation`');
    const unknown = reportOn({ kind: 'unknown', limit: 'time', key: 'k', keysJudged: 0, steps: 1 });
    expectDocumented(unknown['exhausted'], '`exhausted`');
  });

  it('match errors', async () => {
    await runJson('put', 'large', 'x'.repeat(1_000_000));
    const refused = await runJson('append', 'large', 'x'.repeat(100_000));
    const [port] = await freePorts(1);
    const flags = ['--json', '--endpoints', `127.0.0.1:${port}`];
    const timedOut = JSON.parse(
      (await timingOut(2, () => runClient(['put', 'key', 'value', ...flags]))).stdout,
    ) as Fields;
    expectDocumented(refused, 'any failure');
    const seen = [...fieldsOf(refused['error']), ...fieldsOf(timedOut['error'])];
    expect(new Set(seen)).to.deep.equal(new Set(documentedFields('`error`')));
    const { endpoints } = timedOut['error'] as { endpoints: [Fields] };
    expectDocumented(endpoints[0], 'each of `endpoints`');
  });
});
