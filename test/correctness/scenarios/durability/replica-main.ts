import { createInterface } from 'node:readline';
import { pinoLogger } from '../../../../src/cli/logger.js';
import { startReplica } from '../../../../src/server/start-replica.js';
import type { Logger } from '../../../../src/runtime/logger.js';
import type { Disk } from '../../../../src/storage/disk.js';
import { SyncedOnlyDisk } from '../../../support/synced-only-disk.js';
import { delayedSync } from './delayed-sync.js';
import { KillSwitch } from './kill-switch.js';
import { PointCounter } from './point-counts.js';
import { isPoint } from './points.js';
import type { KillAt, ReplicaSettings } from './replica-settings.js';
import { sentVoteRecorder } from './sent-votes.js';
import { withoutSync } from './without-sync.js';

/** Runs a replica that can kill itself at a given point. Started by `replica-process.ts`. */

const failureExitCode = 70;

const settings = JSON.parse(process.argv[2] ?? '') as ReplicaSettings;
const { id, peers, listen, dataDirectory, killAt } = settings;
const counter = new PointCounter(settings.countsFile);
const killSwitch = new KillSwitch(id);
if (killAt !== undefined) killSwitch.arm(killAt);
const recordSent = settings.sentFile === undefined ? undefined : sentVoteRecorder(settings.sentFile);

const trace = (event: string): void => {
  if (!isPoint(event)) return;
  counter.increment(event);
  killSwitch.pass(event);
};

/** Only the logger receives the details of a point. */
const debug: Logger['debug'] = (event, _message, fields = {}) => {
  if (event === 'leadership') killSwitch.role = fields['kind'] === 'following' ? 'follower' : 'leader';
  recordSent?.(event, fields);
};

const wrapDisk = (disk: Disk): Disk => {
  const underlying = settings.syncedOnly ? new SyncedOnlyDisk(disk) : disk;
  const delayed = settings.syncDelayMs > 0 ? delayedSync(underlying, settings.syncDelayMs) : underlying;
  return settings.withoutSync === undefined ? delayed : withoutSync(delayed, settings.withoutSync);
};

const stop = (error: unknown): void => {
  console.error(error);
  console.error(`replica ${id} stopped: ${String(error)}`);
  process.exit(failureExitCode);
};

// The pipe closes when the parent process ends.
createInterface({ input: process.stdin })
  .on('line', (line) => killSwitch.arm(JSON.parse(line) as KillAt))
  .on('close', () => process.exit(0));

startReplica({
  id,
  peers,
  listen,
  dataDirectory,
  ...settings.options,
  wrapDisk,
  trace,
  logger: { ...pinoLogger('info', { replica: id }), debug },
  onFailure: stop,
}).catch(stop);
