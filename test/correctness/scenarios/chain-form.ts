import { expect } from 'chai';
import type { Clerk } from '../../../src/index.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { partOf } from './report.js';

/**
 * A write that builds on the previous value, so that the final value depends on all writes. A write that was lost or
 * executed twice is always detected.
 */
export interface ChainForm {
  readonly name: 'puthash' | 'append';
  /** Writes to a key with the value `held`, checks the reply, and returns the new value. */
  readonly write: (clerk: Clerk, key: string, held: string, value: string) => Promise<string>;
}

export const putHashLink: ChainForm = {
  name: 'puthash',
  write: async (clerk, key, held, value) => {
    expect(await clerk.putHash(key, value), `previous value of key ${key}`).to.equal(held);
    return chainedHash(held, value);
  },
};

/** Forms for the tests whose titles do not name one. */
export const chainForms: readonly ChainForm[] = partOf('form of chains', [
  putHashLink,
  {
    name: 'append',
    write: async (clerk, key, held, value) => {
      await clerk.append(key, value);
      return held + value;
    },
  },
]);
