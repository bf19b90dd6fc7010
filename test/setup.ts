import fc from 'fast-check';
import { seed } from './support/run-settings.js';

// Mocha loads this file before all tests, so that the seed of a run also determines its property tests.
fc.configureGlobal({ seed });
