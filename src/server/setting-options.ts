// What follows from the table of settings for the options of `synod/server`.

import type { BackupOptions } from '../backup/schedule.js';
import { checkPositive } from '../bootstrap/members.js';
import { settingNames, settingOf, type SettingName, type settings } from '../bootstrap/settings.js';
import type { StartPrimaryBackupOptions, StartReplicaOptions } from './options.js';
import type { TrailOptions } from './trail.js';

type ServerOptions = StartReplicaOptions & StartPrimaryBackupOptions;
type DeclaredPath = keyof ServerOptions | `backups.${keyof BackupOptions}` | `trail.${keyof TrailOptions}`;
type OptionPath = Extract<(typeof settings)[SettingName], { option: string }>['option'];
type FirstName<Path extends DeclaredPath> = Path extends `${infer Group}.${string}` ? Group : Path;
/** The options that the table sets. It does not compile if a row names one that is not declared. */
export type SettingOption = FirstName<OptionPath>;

type Engines = 'voting' | 'primary-backup';
type Tree = Record<string, unknown>;

/** Puts a value at the option of each setting that the engines accept, unless it is undefined. */
function treeOf(engines: Engines, valueOf: (name: SettingName) => unknown): Tree {
  const tree: Tree = {};
  for (const name of settingNames) {
    const { option, votingOnly, primaryBackupOnly } = settingOf(name);
    const refusal = engines === 'voting' ? primaryBackupOnly : votingOnly;
    const value = valueOf(name);
    if (option === undefined || refusal !== undefined || value === undefined) continue;
    const [outer = '', inner] = option.split('.');
    tree[outer] = inner === undefined ? value : { ...(tree[outer] as Tree | undefined), [inner]: value };
  }
  return tree;
}

export const optionNamesOf = (engines: Engines) =>
  treeOf(engines, () => true) as Record<SettingOption, true | Record<string, true>>;

/** Turns parsed flags into options. A default counts only with the flag that it needs, so `--backup-keep` alone starts no backups. */
export const optionsOf = (engines: Engines, flags: Partial<Record<SettingName, unknown>>) =>
  treeOf(engines, (name) =>
    flags[settingOf(name).needs ?? name] === undefined ? undefined : flags[name],
  ) as Pick<ServerOptions, SettingOption>;

const positiveKinds = ['duration', 'size', 'sizeOrAuto', 'count'];

/** Programs may go below the `lowest` of a flag, as tests do with short intervals, but not to 0. @throws OptionsError */
export function checkQuantities(options: object): void {
  for (const { option, value } of settingNames.map(settingOf)) {
    if (option === undefined || !positiveKinds.includes(value?.kind ?? '')) continue;
    const [outer = '', inner] = option.split('.');
    const found = (options as Tree)[outer] ?? undefined;
    const given = inner === undefined ? found : (found as Tree | undefined)?.[inner];
    if (given !== undefined) checkPositive(option, given as number);
  }
}
