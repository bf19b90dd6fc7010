import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { UnaryLoad } from '../plan.js';
import { percentile } from '../statistics.js';
import type { Cluster } from '../systems/system.js';
import { outputOf, type Workspace } from '../systems/workspace.js';
import { answeredCalls, h2loadArguments, latenciesMsIn, parseH2load } from './h2load.js';
import { encodeRequest, untilAnswered } from './raw-client.js';
import { combine, type Seen } from './seen.js';

const key = 'bench-key-000001';
const grpcHeaderBytes = 5;

export interface LoadContext {
  readonly workspace: Workspace;
  readonly cluster: Cluster;
  readonly leader: number;
  readonly seconds: number;
  /** The load awaits this before the calls that it reports. */
  readonly begin: () => Promise<void>;
}

/** The file that h2load sends with each call. */
function writeBody(directory: string, request: Buffer): string {
  const header = Buffer.alloc(grpcHeaderBytes);
  header.writeUInt32BE(request.length, 1);
  const file = join(directory, 'request');
  writeFileSync(file, Buffer.concat([header, request]));
  return file;
}

const replyBytes = async (cluster: Cluster, port: number, path: string, request: Buffer): Promise<number> =>
  grpcHeaderBytes + (await untilAnswered(cluster, port, path, request)).length;

/** Unary calls by h2load, all with the same key and value. */
export async function loadUnary(context: LoadContext, load: UnaryLoad): Promise<Seen> {
  const { workspace, cluster, leader, seconds, begin } = context;
  const { ports, paths } = cluster;
  const path = paths[load.operation];
  if (path === undefined) throw new Error(`the system has no ${load.operation}`);
  const targets = load.target === 'leader' ? ports.slice(leader, leader + 1) : ports;
  const inFlight = Math.ceil(load.inFlight / targets.length);
  const request = encodeRequest(load.operation, key, load.valueBytes);
  // Also stores the value that gets read.
  for (const port of targets)
    await untilAnswered(cluster, port, paths.put, encodeRequest('put', key, load.valueBytes));
  const replySizes = async () =>
    await Promise.all(targets.map((port) => replyBytes(cluster, port, path, request)));

  const bodyFile = writeBody(workspace.directory, request);
  const logFile = join(workspace.directory, 'latencies');
  writeFileSync(logFile, '');
  const before = await replySizes();
  await begin();
  const reports = await Promise.all(
    targets.map(async (port) => {
      const h2load = h2loadArguments({
        port,
        isEncrypted: cluster.ca !== undefined,
        path,
        bodyFile,
        logFile,
        inFlight,
        seconds,
      });
      return parseH2load(await outputOf(workspace.spawn('h2load', h2load)));
    }),
  );
  const after = await replySizes();
  const seen = combine(
    reports.map((report, index) => {
      const answered = answeredCalls(report, before[index] ?? 0, after[index] ?? 0);
      return { ...report, answered, failed: report.failed + report.done - answered };
    }),
  );
  return { ...seen, p99Ms: percentile(latenciesMsIn(readFileSync(logFile, 'utf8')), 0.99) };
}
