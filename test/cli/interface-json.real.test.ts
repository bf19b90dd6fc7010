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
import { documentedFields, quoted, table } from './interface-page.js';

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

describe('The JSON fields in docs/interface.md', () => {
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
    expect(fieldsOf(await runJson('put', 'key', 'value'))).to.deep.equal(documentedFields('`put`, `append`'));
    expect(fieldsOf(await runJson('append', 'key', 'x'))).to.deep.equal(documentedFields('`put`, `append`'));
    expect(fieldsOf(await runJson('puthash', 'hash', 'x'))).to.deep.equal(documentedFields('`puthash`'));
    expect(fieldsOf(await runJson('get', 'key'))).to.deep.equal(documentedFields('`get`, found'));
    expect(fieldsOf(await runJson('get', 'nothing'))).to.deep.equal(documentedFields('`get`, missing'));
  });

  it('match the output of status', async () => {
    const [port] = await freePorts(1);
    const endpoints = [...cluster.endpoints, `127.0.0.1:${port}`].join(',');
    const { stdout } = await runClient(['status', '--json', '--endpoints', endpoints]);
    const status = JSON.parse(stdout) as Fields;
    expect(fieldsOf(status)).to.deep.equal(documentedFields('`status`'));
    expect(fieldsOf(status['summary'])).to.deep.equal(documentedFields('`summary`'));
    const [reached, unreached] = status['replicas'] as [Fields, Fields];
    expect(fieldsOf(reached)).to.deep.equal(documentedFields('each of `replicas`, reachable'));
    expect(fieldsOf(unreached)).to.deep.equal(documentedFields('each of `replicas`, unreachable'));
    const [peer] = reached['peers'] as [Fields];
    expect(fieldsOf(peer)).to.deep.equal(documentedFields('each of `peers`'));
    expect(fieldsOf(reached['refusals'])).to.deep.equal(documentedFields('`refusals`'));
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
      expect(fieldsOf(status)).to.deep.equal(documentedFields('each of `replicas`, reachable'));
      expect(fieldsOf(status['storage'])).to.deep.equal(documentedFields('`storage`'));
      expect(status['storage']).to.include({ snapshotThrough: 1023, hasSpace: true });
      expect(fieldsOf(status['agreedCheckpoint'])).to.deep.equal(documentedFields('`agreedCheckpoint`'));
      expect(status['trouble']).to.equal('some trouble');
      expect(fieldsOf(status['leader'])).to.deep.equal(documentedFields('`leader`'));
      expect(fieldsOf(status['view'])).to.deep.equal(documentedFields('`view` of a replica'));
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
      expect(fieldsOf(await runJson('snapshot', 'save', file))).to.deep.equal(
        documentedFields('`snapshot save`'),
      );
      const restore = ['snapshot', 'restore', file, '--data-dir', target, '--replicas', '1', '--json'];
      const restored = JSON.parse((await runCommandLine(restore)).stdout) as Fields;
      expect(fieldsOf(restored)).to.deep.equal(documentedFields('`snapshot restore`'));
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
    expect(fieldsOf(report)).to.deep.equal(documentedFields('`check`'));
    for (const object of ['calls', 'transactions', 'latencyMs']) {
      expect(fieldsOf(report[object])).to.deep.equal(documentedFields(`\`${object}\``));
    }
    const reportOn = (verdict: CheckVerdict): Fields => ({
      ...createCheckReport({ ...someCheck, verdict }),
    });
    const violated = reportOn({ kind: 'violated', key: 'k', explanation: '', picture: '', steps: 1 });
    expect(fieldsOf(violated['violation'])).to.deep.equal(documentedFields('`violation`'));
    const unknown = reportOn({ kind: 'unknown', limit: 'time', key: 'k', keysJudged: 0, steps: 1 });
    expect(fieldsOf(unknown['exhausted'])).to.deep.equal(documentedFields('`exhausted`'));
  });

  it('match errors', async () => {
    await runJson('put', 'large', 'x'.repeat(1_000_000));
    const refused = await runJson('append', 'large', 'x'.repeat(100_000));
    const [port] = await freePorts(1);
    const flags = ['--json', '--endpoints', `127.0.0.1:${port}`];
    const timedOut = JSON.parse(
      (await timingOut(2, () => runClient(['put', 'key', 'value', ...flags]))).stdout,
    ) as Fields;
    expect(fieldsOf(refused)).to.deep.equal(documentedFields('any failure'));
    const seen = [...fieldsOf(refused['error']), ...fieldsOf(timedOut['error'])];
    expect(new Set(seen)).to.deep.equal(new Set(documentedFields('`error`')));
    const { endpoints } = timedOut['error'] as { endpoints: [Fields] };
    expect(fieldsOf(endpoints[0])).to.deep.equal(documentedFields('each of `endpoints`'));
  });
});
