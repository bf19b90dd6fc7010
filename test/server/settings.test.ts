import { expect } from 'chai';
import { serveParser } from '../../src/cli/config/file.js';
import { replicaConfig } from '../../src/server/config.js';
import { optionsOf } from '../../src/server/setting-options.js';

const optionsFrom = (...flags: string[]) =>
  optionsOf('voting', serveParser().parse(flags, { from: 'user' }).opts());

describe('The table of settings', () => {
  it('turns flags into the options that their rows name', () => {
    expect(optionsFrom('--election-timeout=2s', '--trail-dir=t', '--trail-max-age=2m')).to.deep.include({
      electionTimeoutMs: 2000,
      trail: { directory: 't', maxBytes: 2 ** 30, maxAgeMs: 120_000 },
    });
  });

  it('leaves out the defaults of a feature that is off, and those of the other engine', () => {
    expect(optionsFrom()).not.to.have.any.keys('trail', 'backups', 'pingIntervalMs');
  });

  it('refuses a duration, size or count of 0 under the name of its option', () => {
    const replica = { id: 1, peers: [{ id: 1, address: '127.0.0.1:0' }], dataDirectory: 'd' };
    const wrong = {
      electionTimeoutMs: { electionTimeoutMs: 0 },
      logLimitBytes: { logLimitBytes: 0 },
      logLimitSlots: { logLimitSlots: 0 },
      stateMemoryBytes: { stateMemoryBytes: 0 },
      'trail.maxAgeMs': { trail: { directory: 't', maxAgeMs: 0 } },
    };
    for (const [name, options] of Object.entries(wrong))
      expect(() => replicaConfig({ ...replica, ...options })).to.throw(`${name} is 0; it must be`);
  });
});
