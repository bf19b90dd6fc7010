import type { Command } from 'commander';
import type { AnyEngineName } from '../replica/engine.js';
import { CommandFailure } from './errors.js';

/** Flags set on the command line or in a configuration file, by attribute name: `dataDir`. */
export type GivenFlags = ReadonlySet<string>;

export const givenFlags = (command: Command): GivenFlags =>
  new Set(
    command.options
      .map((option) => option.attributeName())
      .filter((name) => ['cli', 'config'].includes(command.getOptionValueSource(name) ?? '')),
  );

/** A flag that does not apply to an engine. */
interface UnsupportedFlag {
  readonly flag: string;
  /** Cause and remedy, for the error message. */
  readonly explanation: string;
}

const votingOnly = new Map<string, UnsupportedFlag>([
  [
    'peers',
    {
      flag: '--peers',
      explanation: 'the view service lists the servers; use --view-service instead',
    },
  ],
  ['join', { flag: '--join', explanation: 'the view service takes servers in; use --view-service instead' }],
  [
    'clusterId',
    { flag: '--cluster-id', explanation: 'the view service identifies the cluster; omit the flag' },
  ],
  [
    'advertise',
    {
      flag: '--advertise',
      explanation: 'its address for clients is its name; set it with --address instead',
    },
  ],
  ['spares', { flag: '--spares', explanation: 'all servers but two are spares; use --replicas instead' }],
  ['dataDir', { flag: '--data-dir', explanation: 'it keeps all state in memory; omit the flag' }],
  [
    'rebuild',
    {
      flag: '--rebuild',
      explanation: 'it has no data directory to rebuild; omit the flag',
    },
  ],
  [
    'holdStateVersion',
    { flag: '--hold-state-version', explanation: 'it never raises its state version; omit the flag' },
  ],
  ['logLimitSlots', { flag: '--log-limit-slots', explanation: 'it keeps no log; omit the flag' }],
  ['logLimitBytes', { flag: '--log-limit-bytes', explanation: 'it keeps no log; omit the flag' }],
  ['reads', { flag: '--reads', explanation: 'it has a single read path, through the backup; omit the flag' }],
  [
    'electionTimeout',
    {
      flag: '--election-timeout',
      explanation: 'it has no elections; set the interval of failure detection with --ping-interval',
    },
  ],
]);

const primaryBackupOnly = new Map<string, UnsupportedFlag>([
  [
    'viewService',
    {
      flag: '--view-service',
      explanation: 'it has no view service; list the replicas with --peers, or add --engine primary-backup',
    },
  ],
  [
    'address',
    {
      flag: '--address',
      explanation: 'set the address for clients with --advertise, or add --engine primary-backup',
    },
  ],
  [
    'pingInterval',
    {
      flag: '--ping-interval',
      explanation: 'it has no view service to ping; omit the flag, or add --engine primary-backup',
    },
  ],
  [
    'deadPings',
    {
      flag: '--dead-pings',
      explanation: 'it has no view service to ping; omit the flag, or add --engine primary-backup',
    },
  ],
]);

/** @throws CommandFailure if a given flag does not apply to the engine */
export function checkEngineFlags(engine: AnyEngineName, given: GivenFlags): void {
  const unsupported = engine === 'primary-backup' ? votingOnly : primaryBackupOnly;
  for (const name of given) {
    const entry = unsupported.get(name);
    if (entry === undefined) continue;
    throw new CommandFailure({
      kind: 'usage',
      message: `${entry.flag} cannot be used with the engine ${engine}: ${entry.explanation}`,
    });
  }
}

/** @throws CommandFailure with the message of commander for a missing mandatory option */
export function requireOption<Value>(value: Value | undefined, flags: string): Value {
  if (value !== undefined) return value;
  throw new CommandFailure({ kind: 'usage', message: `required option '${flags}' not specified` });
}
