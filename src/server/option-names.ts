/**
 * Rejects the options that a server would ignore. Callers without TypeScript can misspell one, and would get a server without its data
 * directory or its access file. The types make each list complete.
 */
import { OptionsError } from '../bootstrap/members.js';
import type { SessionParameters } from '../state/limits.js';
import type { IncomingCallOptions } from './interceptors/option.js';
import type { TracingOptions } from './monitoring/monitoring.js';
import type {
  JoinClusterOptions,
  NodeOptions,
  SingleReplicaOptions,
  StartPrimaryBackupOptions,
  StartReplicaOptions,
} from './options.js';
import { optionNamesOf, type SettingOption } from './setting-options.js';
import type { StandalonePeerOptions } from './standalone-peer.js';
import type { ServerTls } from './tls.js';

/** An option that is an object has the names of its own options. */
interface NameTree {
  readonly [name: string]: true | NameTree;
}

export type Names<Options> = Readonly<Record<keyof Options, true | NameTree>>;

/** @throws OptionsError */
export function checkNames(options: unknown, names: NameTree, path = ''): void {
  if (typeof options !== 'object' || options === null) return;
  for (const [name, value] of Object.entries(options)) {
    const known = Object.hasOwn(names, name) ? names[name] : undefined;
    if (known === true || value === undefined) continue;
    if (known === undefined) {
      const list = Object.keys(names).sort().join(', ');
      throw new OptionsError(`the option ${path}${name} is not available here; the options are ${list}`);
    }
    checkNames(value, known, `${path}${name}.`);
  }
}

export const tlsNames: Names<ServerTls> = { cert: true, key: true, ca: true };

export const incomingCallNames: Names<IncomingCallOptions> = { serverInterceptors: true, injectFault: true };

const sessionNames: Names<SessionParameters> = {
  sessionLimit: true,
  repliesLimitBytes: true,
  sessionRepliesLimitBytes: true,
  sequenceWindow: true,
};

const nodeNames: Names<Omit<NodeOptions, SettingOption>> = {
  ...incomingCallNames,
  tls: tlsNames,
  peerTls: tlsNames,
  roundTimeoutMs: true,
  tracing: { endpoint: true, ratio: true } satisfies Names<TracingOptions>,
  logger: true,
  trace: true,
  onFailure: true,
};

const replicaNames: Names<Omit<SingleReplicaOptions, 'engine' | 'clusterId' | 'sessionParameters'>> = {
  ...nodeNames,
  ...optionNamesOf('voting'),
  helloIntervalMs: true,
  dataDirectory: true,
  segmentBytes: true,
  historyLimitBytes: true,
  wrapDisk: true,
};

export const founderNames: Names<StartReplicaOptions> = {
  ...replicaNames,
  id: true,
  peers: true,
  engine: true,
  clusterId: true,
  sessionParameters: sessionNames,
};

export const joinerNames: Names<JoinClusterOptions> = {
  ...replicaNames,
  join: true,
  peerAddress: true,
  joinTimeoutMs: true,
};

export const primaryBackupNames: Names<StartPrimaryBackupOptions> = {
  ...nodeNames,
  ...optionNamesOf('primary-backup'),
  id: true,
  sessionParameters: sessionNames,
  viewInterceptors: true,
};

export const standalonePeerNames: Names<StandalonePeerOptions> = {
  ...incomingCallNames,
  insecure: true,
  peers: true,
  me: true,
  clusterId: true,
  dataDirectory: true,
  onFailure: true,
  wrapDisk: true,
};
