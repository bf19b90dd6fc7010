import * as fc from 'fast-check';
import { inspect } from 'node:util';
import { seed } from './support/run-settings.js';

// Mocha loads this file before all tests, so that the seed of a run also determines its property tests.
fc.configureGlobal({ seed });

/** For each reason, the test that began last. */
const rejections = new Map<unknown, string>();
let title = '';

// A rejection that would end a real process must fail its test file. The workers of mocha ignore it, and drop all listeners after each file.
export const mochaHooks: Mocha.RootHookObject = {
  beforeAll() {
    process.on('unhandledRejection', (reason) => rejections.set(reason, title));
  },
  beforeEach(this: Mocha.Context) {
    title = this.currentTest?.fullTitle() ?? '';
  },
  afterAll() {
    const found = [...rejections].map(([reason, test]) => `${test}: ${inspect(reason)}`);
    rejections.clear();
    if (found.length > 0)
      throw new Error(`${found.length} unhandled rejections:\n${found.slice(0, 5).join('\n')}`);
  },
};
