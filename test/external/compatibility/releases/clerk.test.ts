import { expect } from 'chai';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Clerk, startReplica } from '../../../../src/index.js';
import { clerkWrites } from '../../../sim/clerk-writes.js';
import { freePorts } from '../../../support/free-ports.js';
import { lastRelease } from '../releases.js';
import { builtRelease } from './release.js';

const packageIn = async (directory: string) =>
  (await import(pathToFileURL(join(directory, 'build/src/index.js')).href)) as {
    Clerk: typeof Clerk;
    startReplica: typeof startReplica;
  };

describe('every write and a watch', () => {
  for (const old of ['clerk', 'replica'])
    it(`work between this version and a ${old} of ${lastRelease.name}`, async () => {
      const packages = [
        await packageIn(await builtRelease(lastRelease.commit)),
        await packageIn(process.cwd()),
      ];
      const [client, server] = old === 'clerk' ? packages : packages.toReversed();
      const replica = await server!.startReplica({
        id: 1,
        peers: [{ id: 1, address: `127.0.0.1:${(await freePorts(1))[0]}` }],
      });
      const clerk = new client!.Clerk({ endpoints: [replica.address] });
      try {
        const changes = await clerk.watch('put;');
        for (const [name, { prepare, after = '0' }] of Object.entries(clerkWrites)) {
          await clerk.put(`${name};`, '0');
          await (
            await prepare(clerk, `${name};`)
          )();
          expect((await clerk.find(`${name};`)) ?? null, name).to.equal(after);
        }
        for (const value of ['0', 'text'])
          expect((await changes.next()).value).to.nested.include({ 'entry.value': value });
      } finally {
        await clerk.close();
        await replica.close();
      }
    });
});
