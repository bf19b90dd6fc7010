import fc from 'fast-check';
import { inspect } from 'node:util';
import { seed } from './support/run-settings.js';

// Mocha loads this file before all tests, so that the seed of a run also determines its property tests.
fc.configureGlobal({ seed });

const rejections = new Set<unknown>();

// A rejection that would end a real process must fail its test file. The workers of mocha ignore it, and drop all listeners after each file.
export const mochaHooks = {
  beforeAll() {
    process.on('unhandledRejection', (reason) => rejections.add(reason));
  },
  afterAll() {
    const reasons = [...rejections].map((reason) => inspect(reason));
    rejections.clear();
    if (reasons.length > 0) throw new Error(`unhandled rejections:\n${reasons.join('\n')}`);
  },
};
