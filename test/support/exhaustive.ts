import { isExhaustive } from './run-settings.js';

/** Declares a test of the soak tier within a file of another tier. */
export function itWhenExhaustive(title: string, test: Mocha.AsyncFunc): void {
  if (isExhaustive) it(title, test);
}
