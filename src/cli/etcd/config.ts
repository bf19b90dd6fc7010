import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { CompactionPolicy } from '../../api/etcd/auto-compaction.js';
import { readOnlyDisk } from '../../nodejs/disk.js';
import { identityFile, storedIdentity, type DirectoryIdentity } from '../../replica/directory/identity.js';
import { checkedListing } from '../../replica/membership/handshake-wire.js';
import type { MemberListing } from '../../replica/membership/handshake.js';
import { formatAddress, isLoopback, isWildcard, parseAddress } from '../../rpc/address.js';
import type { KeepAlive } from '../../rpc/keep-alive.js';
import { replicaConfig, type FurtherListener, type ReplicaConfig } from '../../server/config.js';
import { bcryptCosts, highestRequestLimits, lowestRequestLimits } from '../../bootstrap/defaults.js';
import { findState } from '../../bootstrap/layout.js';
import { addressOfUrl, type Given } from '../../bootstrap/members.js';
import type { JoinClusterOptions, StartReplicaOptions } from '../../server/options.js';
import type { RelayConfig } from '../../server/relay.js';
import { optionsOf } from '../../server/setting-options.js';
import { flagNameOf, settingOf, type SettingName } from '../../bootstrap/settings.js';
import { wrongUsage } from '../errors.js';
import { integer } from '../flags.js';
import { parserOf } from '../serve/flags.js';
import { parseRetention } from '../serve/retention.js';
import { ownSettings } from './flag-table.js';
import {
  advertisedAddress,
  clusterTokenOf,
  dataDirectoryOf,
  defaultUrls,
  initialMembers,
  listedNameOf,
  nameOf,
  ownMember,
  parseUrl,
  peerUrlsOf,
  urlListOf,
  type NamedMember,
  type Url,
} from './members.js';
import type { Settings } from './settings.js';
import { clientTlsOf, peerTlsOf, trustOf } from './tls.js';
import { parseDuration, parseWhole } from './values.js';

const hourMs = 3_600_000;
/** As in etcd. */
const electionTimeoutLimitMs = 50_000;
/** As in etcd. */
const shortestProgressMs = 100;
/** Above any disk, and low enough for sums of sizes to stay exact. */
const quotaLimitBytes = 1e15;
/** The defaults of etcd's flags. Those of gRPC, which apply in etcd if a flag is 0, are the same. */
const etcdKeepAlive: KeepAlive = { pingAfterMs: 2 * hourMs, pingTimeoutMs: 20_000 };

export const oneOf =
  (...choices: string[]) =>
  (text: string): string => {
    if (choices.includes(text)) return text;
    throw new RangeError(`Expected one of ${choices.join(', ')}`);
  };

const parseCount =
  (lowest: number, highest?: number) =>
  (text: string): number =>
    integer(lowest, highest)(String(parseWhole(text)));

function compactionOf(settings: Settings): CompactionPolicy | undefined {
  const isByRevision = settings.parsed('auto-compaction-mode', oneOf('periodic', 'revision')) === 'revision';
  return settings.parsed('auto-compaction-retention', (text) => {
    const policy = parseRetention(text.replace(/^[+-]/, ''), isByRevision);
    if (policy !== undefined && text.startsWith('-')) {
      settings.replaced.set(
        'auto-compaction-retention',
        'the history is not compacted, because the retention is negative',
      );
      return undefined;
    }
    if (policy !== 'not-a-count') return policy;
    // etcd keeps as many revisions as the duration has nanoseconds, which in practice is all of them.
    settings.replaced.set(
      'auto-compaction-retention',
      'the history is not compacted, because a duration needs --auto-compaction-mode=periodic',
    );
    return undefined;
  });
}

/** Reads the flags that are those of `synod serve`. A switch that is off counts as absent. */
function ownOptionsOf(settings: Settings) {
  const flags: Partial<Record<SettingName, unknown>> = {};
  for (const name of ownSettings) {
    const parse = parserOf(name);
    if (parse !== undefined) flags[name] = settings.parsed(flagNameOf(name), parse);
    else if (settings.isOn(flagNameOf(name))) flags[name] = true;
  }
  for (const name of ownSettings.toReversed()) {
    const { needs = name } = settingOf(name);
    if (flags[name] !== undefined && flags[needs] === undefined) throw wrongUsage(needText(name, needs));
  }
  return optionsOf('voting', flags);
}

/** Names a switch alone, and the flags with values together. */
function needText(name: SettingName, needs: SettingName): string {
  const isDetail = (other: SettingName) =>
    other !== needs && settingOf(other).needs === needs && parserOf(other);
  const names = parserOf(name) === undefined ? [name] : ownSettings.filter(isDetail);
  const list = names.map((each) => `--${flagNameOf(each)}`).join(' and ');
  return `${list} ${names.length === 1 ? 'requires' : 'require'} --${flagNameOf(needs)}`;
}

function relayOf(settings: Settings): RelayConfig | undefined {
  const listen = settings.parsed('relay-listen', parseUrl);
  const target = settings.parsed('relay-to', parseUrl);
  if (listen === undefined && target === undefined) return undefined;
  if (listen === undefined || target === undefined)
    throw wrongUsage('--relay-listen and --relay-to require each other');
  if (listen.hasTls !== target.hasTls)
    throw wrongUsage("--relay-listen and --relay-to need the same scheme, because etcd's TLS passes through");
  const from = parseAddress(listen.address);
  const to = parseAddress(target.address);
  const isOwnPort = from.kind === 'tcp' && to.kind === 'tcp' && from.port === to.port;
  const hasAlias = isWildcard(to) || [listen, target].some(({ address }) => address.startsWith('localhost:'));
  const isOwnHost =
    (isLoopback(to) || isWildcard(to)) && (isWildcard(from) || (isLoopback(from) && hasAlias));
  if (listen.address === target.address || (isOwnPort && isOwnHost))
    throw wrongUsage('--relay-to must name a member of etcd, not the relay');
  return { listen: from, hasTls: listen.hasTls, target: to };
}

/** Either flag replaces both of Synod's defaults with etcd's, because a short timeout is only harmless with rare pings. */
function keepAliveOf(settings: Settings): KeepAlive | undefined {
  const [intervalMs, timeoutMs] = ['grpc-keepalive-interval', 'grpc-keepalive-timeout'].map((name) =>
    settings.parsed(name, (text) => {
      const givenMs = parseDuration(text);
      if (givenMs <= 0 || givenMs >= 1000) return givenMs;
      settings.replaced.set(name, 'the shortest duration applies: 1s');
      return 1000;
    }),
  );
  if (intervalMs === undefined && timeoutMs === undefined) return undefined;
  const pingAfterMs = intervalMs ?? etcdKeepAlive.pingAfterMs;
  const pingTimeoutMs = timeoutMs ?? etcdKeepAlive.pingTimeoutMs;
  return pingAfterMs > 0 && pingTimeoutMs > 0 ? { pingAfterMs, pingTimeoutMs } : etcdKeepAlive;
}

function tuningOf(settings: Settings): Given<Omit<JoinClusterOptions, 'join' | 'peerAddress'>> {
  const replace = (name: string, value: number, instead: string): number => {
    settings.replaced.set(name, instead);
    return value;
  };
  const clamped = (name: string, lowest: number, highest: number): number | undefined =>
    settings.parsed(name, (text) => {
      const given = parseWhole(text);
      const value = Math.min(Math.max(given, lowest), highest);
      return value === given ? value : replace(name, value, `the nearest possible value applies: ${value}`);
    });
  const limit = (name: string, unit: 'bytes' | 'operations'): number | undefined =>
    clamped(name, lowestRequestLimits[unit], highestRequestLimits[unit]);
  const interval = (name: string): number | undefined =>
    settings.parsed(name, (text) => {
      const givenMs = parseDuration(text);
      if (givenMs > 24 * hourMs) return replace(name, 24 * hourMs, 'the longest interval applies: 24h');
      return givenMs > 0 ? Math.max(givenMs, shortestProgressMs) : undefined;
    });
  const quotaBytes = clamped('quota-backend-bytes', -Infinity, quotaLimitBytes);
  return {
    electionTimeoutMs: settings.parsed('election-timeout', parseCount(1, electionTimeoutLimitMs)),
    watchProgressIntervalMs:
      interval('watch-progress-notify-interval') ?? interval('experimental-watch-progress-notify-interval'),
    quotaBytes: quotaBytes && Math.max(quotaBytes, -1),
    maxRequestBytes: limit('max-request-bytes', 'bytes'),
    maxTxnOps: limit('max-txn-ops', 'operations'),
    authToken: settings.isEmpty('auth-token') ? '' : settings.text('auth-token'),
    authTokenTtlMs: settings.parsed('auth-token-ttl', (text) => 1000 * parseCount(0)(text) || undefined),
    bcryptCost: settings.parsed('bcrypt-cost', (text) => {
      const [cost, { lowest, usual, highest }] = [parseWhole(text), bcryptCosts];
      // As in etcd. The nearest cost would be the weakest, or take days.
      return cost >= lowest && cost <= highest
        ? cost
        : replace('bcrypt-cost', usual, `the default applies: ${usual}`);
    }),
    keepHistory: true,
    ...ownOptionsOf(settings),
    keepCluster: settings.isOn('keep-cluster') || settings.isOn('force-new-cluster'),
  };
}

type Place =
  | Pick<StartReplicaOptions, 'id' | 'peers' | 'clusterId'>
  | Pick<JoinClusterOptions, 'join' | 'peerAddress'>;

/** Undefined at the first start. */
async function identityOf(settings: Settings): Promise<DirectoryIdentity | undefined> {
  const directory = await findState(dataDirectoryOf(settings), 'etcd');
  return existsSync(join(directory, identityFile))
    ? await storedIdentity(readOnlyDisk(directory))
    : undefined;
}

function newClusterId(settings: Settings, members: readonly NamedMember[]): string {
  const identity = JSON.stringify([clusterTokenOf(settings), members.map(({ address }) => address)]);
  return createHash('sha256').update(identity).digest('hex').slice(0, 32);
}

/** As in etcd, an existing data directory decides to which cluster the member belongs. */
function placeOf(
  settings: Settings,
  members: readonly NamedMember[],
  found: DirectoryIdentity | undefined,
  listening: readonly [Url, ...Url[]],
): Place {
  const isJoining = settings.parsed('initial-cluster-state', oneOf('new', 'existing')) === 'existing';
  const listed = settings.text('initial-cluster') === undefined ? [] : members;
  const others = listed.filter(({ name }) => name !== listedNameOf(settings)).flatMap(({ urls }) => urls);
  if (found !== undefined) {
    const { replica: id, clusterId } = found;
    const given =
      advertisedAddress(settings) ?? listed.find(({ name }) => name === listedNameOf(settings))?.address;
    if (found.members.some((member) => member.id === id))
      return {
        id,
        clusterId,
        peers: found.members.map((member) =>
          member.id === id ? { id, address: given ?? member.address } : member,
        ),
      };
    if (given === undefined)
      throw wrongUsage(
        `a member that was added later needs --initial-advertise-peer-urls, such as ${listening[0].text}`,
      );
    return {
      peerAddress: given,
      join: [
        ...new Set([...others.map(addressOfUrl), ...found.members.map(({ address }) => address)]),
      ].filter((other) => other !== given),
    };
  }
  const own = ownMember(settings, members);
  if (!listening.some(({ hasTls }) => hasTls === own.hasTls))
    throw wrongUsage(
      `--initial-cluster lists this member at ${own.text}, but --listen-peer-urls has no URL with that scheme`,
    );
  // Without certificates, a new member could not greet those that require TLS.
  if (members.some(({ hasTls }) => hasTls)) peerTlsOf(settings);
  if (isJoining && others.length === 0)
    throw wrongUsage('--initial-cluster-state existing requires the other members in --initial-cluster');
  if (isJoining) return { join: others, peerAddress: own.address };
  return {
    id: own.id,
    peers: members,
    clusterId: newClusterId(settings, members),
  };
}

/** @throws CommandFailure */
function listenUrlsOf(settings: Settings, name: string): Url[] {
  const urls = urlListOf(settings, name) ?? [];
  const addresses = urls.map(({ address }) => address);
  const shared = addresses.find(
    (address, index) => addresses.indexOf(address) < index && !address.endsWith(':0'),
  );
  if (shared !== undefined)
    throw wrongUsage(`--${name} has ${shared} with and without TLS; give each its own port`);
  // etcd listens on only one address of localhost, so the other can have a URL of its own.
  return urls.map((url) =>
    url.address.startsWith('localhost:') && addresses.includes(url.address.replace('localhost', '[::1]'))
      ? { ...url, address: url.address.replace('localhost', '127.0.0.1') }
      : url,
  );
}

/** Translates the settings of etcd. @throws CommandFailure, OptionsError, StorageDamage, DirectoryMismatch, UnusableDirectory */
export async function configOf(settings: Settings): Promise<ReplicaConfig> {
  const urls = (name: string): Url[] => listenUrlsOf(settings, name);
  const [client = defaultUrls.clients, ...clients] = urls('listen-client-urls');
  // The first listener determines the scheme of this member.
  const [peer = defaultUrls.peers, ...peers] = urls('listen-peer-urls').sort(
    (one, other) => Number(other.hasTls) - Number(one.hasTls),
  );
  const listeners = (use: FurtherListener['use'], list: readonly Url[]): FurtherListener[] =>
    list.map(({ address, hasTls }) => ({ use, address: parseAddress(address), hasTls }));
  const further = [
    ...listeners('clients', clients),
    ...listeners('http', urls('listen-client-http-urls')),
    ...listeners('metrics', urls('listen-metrics-urls')),
  ];
  const members = initialMembers(settings);
  const advertised = urlListOf(settings, 'advertise-client-urls') ?? [];
  const tuning = tuningOf(settings);
  const relay = relayOf(settings);
  const found = await identityOf(settings);
  const config = replicaConfig({
    ...tuning,
    ...placeOf(settings, members, found, [peer, ...peers]),
    dataDirectory: dataDirectoryOf(settings),
    listen: client.address,
    peerListen: peer.address,
    advertise: advertised[0]?.address,
    tls: [client, relay, ...further].some((listener) => listener?.hasTls) ? clientTlsOf(settings) : undefined,
    peerTls: peer.hasTls ? peerTlsOf(settings) : undefined,
  });
  const listings = new Map<string, MemberListing>(
    members.map(({ address, name }) => [address, { name, clientUrls: [] }]),
  );
  const own = checkedListing({ name: nameOf(settings), clientUrls: advertised.map(({ text }) => text) });
  return {
    ...config,
    settings: { ...config.settings, peerUrls: peerUrlsOf(settings, [peer, ...peers], found === undefined) },
    layout: 'etcd',
    needsReservation: true,
    loneClusterId: members.length === 1 ? newClusterId(settings, members) : undefined,
    peersSetting: members.length > 1 ? 'initial-cluster' : undefined,
    isForced: settings.isOn('force-new-cluster'),
    isFirstListenerPlain: !client.hasTls,
    furtherListeners: [...further, ...listeners('peers', peers)],
    relay,
    isGatewayOff: settings.text('enable-grpc-gateway') !== undefined && !settings.isOn('enable-grpc-gateway'),
    isAlarmUnhealthy: true,
    keepAlive: keepAliveOf(settings),
    etcdTrust: trustOf(settings),
    listings: listings.set(formatAddress(config.peerAddress), own),
    compaction: compactionOf(settings),
  };
}
