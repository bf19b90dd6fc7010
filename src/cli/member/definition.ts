import { Option } from 'commander';
import {
  clientOptions,
  jsonOption,
  parseDirectory,
  parseId,
  parseWholeNumber,
  withUsageError,
} from '../flags.js';
import { parseDuration } from '../format.js';
import type { ClientFlags } from '../client.js';

export interface ChangeFlags extends ClientFlags {
  /** Whether to wait for a learner that has not caught up yet. */
  readonly wait: boolean;
}

export interface ReplaceFlags extends ChangeFlags {
  /** The learner that takes the place. */
  readonly with?: number;
}

export const parseMember = withUsageError(parseId);

export const changeOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--no-wait', 'refuse a learner that has not caught up, instead of waiting for it'),
];

export const replaceOptions = (): Option[] => [
  ...changeOptions(),
  new Option('--with <id>', 'the learner that takes the place; needed if there are several').argParser(
    parseMember,
  ),
];

export interface PolicyFlags extends ClientFlags {
  /** Milliseconds; 0 for never. */
  readonly replaceAfter?: number;
}

export const policyOptions = (): Option[] => [
  ...clientOptions(),
  new Option(
    '--replace-after <duration>',
    'silence after which a learner replaces a voter: 2s or more, or off',
  ).argParser(withUsageError((text) => (text === 'off' ? 0 : Math.round(parseDuration(text))))),
];

export interface SalvageFlags {
  readonly dataDir: readonly string[];
  readonly acceptLoss: number;
  readonly force?: boolean;
  readonly json?: boolean;
}

export const salvageOptions = (): Option[] => [
  new Option('--data-dir <directory>', 'data directory of a stopped replica; repeat it for all that are left')
    .makeOptionMandatory()
    .argParser((text, before: string[] | undefined) => [
      ...(before ?? []),
      withUsageError(parseDirectory)(text),
    ]),
  new Option('--accept-loss <slots>', 'save although so many slots are known to be lost')
    .default(0)
    .argParser(withUsageError((text) => parseWholeNumber(text, 0, Number.MAX_SAFE_INTEGER))),
  new Option('--force', 'overwrite an existing file'),
  jsonOption(),
];
