import { subscribe } from 'node:diagnostics_channel';

/** Loaded for the deterministic tier. A test with sockets depends on real time, and must not run beside simulations. */

let sockets = 0;
subscribe('net.client.socket', () => (sockets += 1));

export const mochaHooks: Mocha.RootHookObject = {
  afterEach() {
    if (sockets === 0) return;
    sockets = 0;
    throw new Error('the test has opened a socket: name its file *.real.test.ts');
  },
};
