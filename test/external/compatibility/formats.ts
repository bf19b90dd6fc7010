import { readdirSync } from 'node:fs';
import { stateVersions } from '../../../src/state/versions.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { fixturesDirectory } from './fixture.js';

export const allFormats = readdirSync(fixturesDirectory).filter((name) => name.startsWith('format-'));
export const releasedFormats = [
  'format-1',
  'format-4',
  'format-9',
  'format-14',
  'format-15',
  'format-16',
  'format-17',
];

const always = new Set([...releasedFormats, `format-${stateVersions.maximum}`]);

/** The formats of the releases, the present one, and a fifth of those in between. The soak tier has all. */
export const formatsOfRun = [
  ...always,
  ...variantsOfRun(
    allFormats.filter((name) => !always.has(name)),
    5,
  ),
];
