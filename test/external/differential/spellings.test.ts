// Starts etcd with each spelling. If it serves, Synod must read the same settings as etcd reports in its log.

import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import tls from 'node:tls';
import { configOf } from '../../../src/cli/etcd/config.js';
import { nameOf } from '../../../src/cli/etcd/members.js';
import { readSettings } from '../../../src/cli/etcd/settings.js';
import { restrictTls } from '../../../src/cli/etcd/tls.js';
import { formatAddress } from '../../../src/rpc/address.js';
import { durationMsOf } from '../../../src/runtime/duration.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import { openAccess } from '../../../src/server/access.js';
import { forLoopback, TestAuthority } from '../../support/certificates.js';
import { programOf, runProgram } from '../../support/etcd-members.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs, seed } from '../../support/run-settings.js';
import { spellings, type Spelling } from './spellings.js';

const [etcdProgram = ''] = programOf('etcd', 'etcd');
/** Each seed selects one slice of the spellings, so SYNOD_SEEDS=32 tries all. */
const sliceCount = 32;

type Meaning = Readonly<Record<string, unknown>>;

/** Returns the fields that etcd has logged until it serves; undefined if it exits before. */
async function startEtcd(flags: readonly string[], env: NodeJS.ProcessEnv, cwd: string) {
  const child = spawn(etcdProgram, flags, { env, cwd, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  const fields: Record<string, unknown> = {};
  try {
    for await (const line of createInterface({
      input: child.stderr,
      signal: AbortSignal.timeout(hangLimitMs),
    })) {
      if (/"msg":"(starting an etcd server|starting with client TLS)"/.test(line))
        Object.assign(fields, JSON.parse(line));
      if (line.includes('"msg":"now serving peer/client/metrics"')) return fields;
    }
    return undefined;
  } finally {
    child.kill('SIGKILL');
    child.stderr.resume();
    await closed;
  }
}

/** Go prints a URL with all its parts, of which only the host and the port, or the path of a socket, have an effect. */
function addressOf(text: string): string {
  const { protocol, host, pathname } = new URL(text);
  return protocol === 'unix:' ? `unix:${pathname}` : host;
}

const sorted = (addresses: readonly string[]): string[] => [...new Set(addresses)].sort();

function meaningForEtcd(log: Meaning, { values = {} }: Spelling): Meaning {
  const addresses = (name: string): string[] => sorted([log[name]].flat().map(String).map(addressOf));
  const ms = (name: string): number => durationMsOf(String(log[name]));
  const retention = String(log['auto-compaction-retention']);
  const members = String(log['initial-cluster']).split(',');
  const isWitnessed = (name: string): boolean => name in values && 'corrupt-check-time' in values;
  return {
    name: log['name'],
    directory: log['data-dir'],
    clients: addresses('listen-client-urls'),
    peers: addresses('listen-peer-urls'),
    metrics: addresses('listen-metrics-urls'),
    advertised: addresses('advertise-client-urls'),
    members: sorted(members.map((entry) => addressOf(entry.slice(entry.indexOf('=') + 1)))),
    electionMs: ms('heartbeat-interval') * Math.floor(ms('election-timeout') / ms('heartbeat-interval')),
    // The defaults differ, and all negative values mean that there is no quota.
    ...(Number(values['quota-backend-bytes']) !== 0 &&
      'quota-backend-bytes' in values && { quotaBytes: Math.max(-1, Number(log['quota-backend-bytes'])) }),
    requestBytes: log['max-request-bytes'],
    isForced: log['force-new-cluster'],
    // The retention is printed as a duration in both modes.
    compaction: compactionOf(String(log['auto-compaction-mode']), retention),
    clientCa: /trusted-ca = ([^,]+)/.exec(String(log['tls-info']))?.[1],
    namesUsers: String(log['tls-info']).includes('client-cert-auth = true'),
    ...('snapshot-count' in values &&
      Object.keys(values).length > 1 &&
      ('bcrypt-cost' in values
        ? Number(log['snapshot-count']) <= 31 && { bcryptCost: log['snapshot-count'] }
        : { operations: log['snapshot-count'], tokenTtlMs: 1000 * Number(log['snapshot-count']) })),
    ...(isWitnessed('grpc-keepalive-interval') && {
      intervalsMs: Array.from({ length: 3 }, () => ms('corrupt-check-time-interval')),
    }),
    ...('enable-grpc-gateway' in values && 'pre-vote' in values && { hasGateway: log['pre-vote'] }),
  };
}

/** A negative retention, or a duration in place of a number of revisions, is listed as replaced. */
function compactionOf(mode: string, retention: string): object | undefined {
  if (/^(0s$|-)/.test(retention)) return undefined;
  const retentionMs = durationMsOf(retention);
  if (mode === 'periodic') return { retentionMs };
  return retention.endsWith('ns') ? { revisions: Number.parseInt(retention) } : undefined;
}

async function meaningForSynod(flags: readonly string[], env: NodeJS.ProcessEnv): Promise<Meaning> {
  const settings = await readSettings(flags, env);
  const { DEFAULT_CIPHERS, DEFAULT_MIN_VERSION, DEFAULT_MAX_VERSION } = tls;
  try {
    restrictTls(settings);
  } finally {
    Object.assign(tls, { DEFAULT_CIPHERS, DEFAULT_MIN_VERSION, DEFAULT_MAX_VERSION });
  }
  const config = await configOf(settings);
  await openAccess(config);
  const { listeners, furtherListeners = [], requests, keepAlive } = config;
  // Duplicates stay, because a second listener on an address would fail.
  const listening = (use: 'clients' | 'peers' | 'metrics'): string[] =>
    [
      use === 'metrics' ? undefined : listeners[use],
      ...furtherListeners.filter((one) => one.use === use).map(({ address }) => address),
    ]
      .filter((address) => address !== undefined)
      .map(formatAddress)
      .sort();
  return {
    name: nameOf(settings),
    directory: config.dataDirectory,
    clients: listening('clients'),
    peers: listening('peers'),
    metrics: listening('metrics'),
    advertised: sorted(
      config.listings?.get(formatAddress(config.peerAddress))?.clientUrls.map(addressOf) ?? [],
    ),
    members: sorted(config.settings.peerUrls?.listed.flat().map(addressOf) ?? []),
    electionMs: 100 * Math.floor(config.settings.electionTimeoutMs / 100),
    quotaBytes: config.quotaBytes,
    requestBytes: requests.bytes,
    isForced: config.isForced,
    compaction: config.compaction,
    clientCa: config.tls?.ca,
    namesUsers: config.tls !== undefined && config.etcdTrust?.namesUsers,
    bcryptCost: config.bcryptCost,
    operations: requests.operations,
    tokenTtlMs: config.authTokenTtlMs,
    intervalsMs: [config.watches?.progressIntervalMs, keepAlive?.pingAfterMs, keepAlive?.pingTimeoutMs],
    hasGateway: config.isGatewayOff !== true,
  };
}

describe('a spelling of settings that etcd accepts', function () {
  // Each start has a limit of its own.
  this.timeout(0);
  let authority: TestAuthority;
  before(() => (authority = new TestAuthority()));
  after(() => authority.remove());

  /** Returns undefined if etcd rejects the spelling. */
  async function differencesOf(spelling: Spelling): Promise<string[] | undefined> {
    const { directory } = authority;
    const path = join(directory, 'etcd.yaml');
    await writeFile(path, spelling.file ?? '');
    const flags = spelling.file === undefined ? spelling.flags : ['--config-file', path];
    const variables = spelling.variables ?? {};
    const log = await startEtcd(flags, variables, directory);
    for (const name of ['data', 'socket']) await rm(join(directory, name), { recursive: true, force: true });
    if (log === undefined) return undefined;
    const actual = await meaningForSynod(flags, variables).catch(errorMessage);
    if (typeof actual === 'string') return [`${spelling.name}: ${actual}`];
    return Object.entries(meaningForEtcd(log, spelling))
      .map(([name, value]) => [name, JSON.stringify(value), JSON.stringify(actual[name])])
      .filter(([, ofEtcd, ofSynod]) => ofEtcd !== ofSynod)
      .map(([name, ofEtcd, ofSynod]) => `${spelling.name}: ${name} is ${ofSynod} instead of ${ofEtcd}`);
  }

  it(`means the same to Synod (seed ${seed})`, async () => {
    const { directory, ca } = authority;
    const place = {
      directory,
      ports: await freePorts(4),
      ca,
      ...authority.issue('server', forLoopback).identity,
    };
    const all = spellings(place, await runProgram([etcdProgram, '--help']));
    const slices = new Set(seedsOfRun(1, 4).map((each) => each % sliceCount));
    const chosen = all.filter((_, index) => slices.has(index % sliceCount));
    const results: (string[] | undefined)[] = [];
    for (const spelling of chosen) results.push(await differencesOf(spelling));
    const accepted = results.filter((result) => result !== undefined);
    expect(accepted.flat(), accepted.flat().join('\n')).to.have.length(0);
    expect(accepted.length, 'spellings that etcd accepts').to.be.above(chosen.length / 4);
  });
});
