import type { Command } from 'commander';
import type { AnyEngineName } from '../replica/engine/engine.js';
import { flagNameOf, settings, type Setting } from '../bootstrap/settings.js';
import { wrongUsage } from './errors.js';

/** Flags set on the command line or in a configuration file, by attribute name: `dataDir`. */
export type GivenFlags = ReadonlySet<string>;

export const givenFlags = (command: Command): GivenFlags =>
  new Set(
    command.options
      .map((option) => option.attributeName())
      .filter((name) => ['cli', 'config'].includes(command.getOptionValueSource(name) ?? '')),
  );

/** The settings of a server, and the flags that only `dev` has. */
const engineRules: Readonly<Record<string, Partial<Setting>>> = {
  ...settings,
  spares: { votingOnly: 'all but two servers are spares; use --replicas instead' },
  groups: { votingOnly: 'it has no shards; omit the flag' },
  deadPings: { primaryBackupOnly: settings.pingInterval.primaryBackupOnly },
};

/** @throws CommandFailure if a given flag does not apply to the engine */
export function checkEngineFlags(engine: AnyEngineName, given: GivenFlags): void {
  for (const name of given) {
    const refusal = engineRules[name]?.[engine === 'primary-backup' ? 'votingOnly' : 'primaryBackupOnly'];
    if (refusal !== undefined)
      throw wrongUsage(`--${flagNameOf(name)} cannot be used with the ${engine} engine: ${refusal}`);
  }
}

/** @throws CommandFailure with the message of commander for a missing mandatory option */
export function requireOption<Value>(value: Value | undefined, flags: string): Value {
  if (value !== undefined) return value;
  throw wrongUsage(`required option '${flags}' not specified`);
}
