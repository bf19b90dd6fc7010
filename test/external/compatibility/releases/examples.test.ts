import { expect } from 'chai';
import { copyFile, mkdir, readdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../../support/local-cluster.js';
import { TestProcess } from '../../../support/process.js';
import { lastRelease } from '../releases.js';
import { builtRelease } from './release.js';

interface Example {
  /** Whether it starts servers from a first port, or calls the endpoints of a running cluster. */
  readonly takes: 'port' | 'endpoints';
  readonly prints: RegExp;
  /** The first arguments of an example that runs until Ctrl-C. */
  readonly names?: readonly string[];
}

const examples: Readonly<Record<string, Example>> = {
  'clerk.mjs': {
    takes: 'endpoints',
    prints: /^greeting: hello, world\nhash chain grew from: ""\nmissing: undefined\n$/,
  },
  'embedded-replicas.mjs': { takes: 'port', prints: /^written through 3 replicas\nkept by: a majority\n$/ },
  'generated-client.mjs': { takes: 'endpoints', prints: /^hello, world\n$/ },
  'leader-job.mjs': { takes: 'endpoints', names: ['one'], prints: /^one completed run 1\n/ },
  'service-registry.mjs': { takes: 'endpoints', names: ['one', 'url'], prints: /instances: url\n/ },
  'paxos-library.mjs': {
    takes: 'port',
    prints: /^peer 1(: slot 0 is decided: proposed by [123]\n)peer 2\1peer 3\1$/,
  },
  'retry.mjs': { takes: 'endpoints', prints: /^sent 3 times, stored: one;\n$/ },
};

/** Node.js resolves `synod` to the package that contains a file, so the copy uses this version. */
async function copyOf(source: string, name: string): Promise<string> {
  const folder = join('build/release-examples', lastRelease.name);
  await mkdir(folder, { recursive: true });
  // An example can also import a generated stub from ../build.
  await rm('build/release-examples/build', { force: true });
  await symlink('..', 'build/release-examples/build');
  await copyFile(join(source, name), join(folder, name));
  return join(folder, name);
}

async function expectOutput(file: string, { names, prints }: Example, words: readonly string[]) {
  const child = new TestProcess([process.execPath, file, ...(names ?? []), ...words]);
  if (names !== undefined) await child.printed('stdout', prints).finally(() => child.kill('SIGINT'));
  const { exit, stdout, stderr } = await child.exited;
  expect(exit, stderr).to.equal(0);
  expect(stdout, file).to.match(prints);
}

describe(`the examples of ${lastRelease.name}`, () => {
  let cluster: LocalCluster;
  beforeEach(async () => {
    cluster = await startLocalCluster(3, { electionTimeoutMs: 1000 });
  });
  afterEach(() => cluster.close());

  for (const isCopy of [true, false])
    it(`run unchanged with these replicas, and the package of ${isCopy ? 'this version' : 'their release'}`, async () => {
      const source = join(await builtRelease(lastRelease.commit), 'examples');
      const names = (await readdir(source)).filter((name) => name.endsWith('.mjs'));
      expect(names).not.to.be.empty;
      for (const name of names) {
        const example = examples[name];
        if (example === undefined)
          throw new Error(`add the arguments and the output of ${name} to this test`);
        const words = example.takes === 'port' ? [String((await freePorts(3))[0])] : cluster.endpoints;
        await expectOutput(isCopy ? await copyOf(source, name) : join(source, name), example, words);
      }
    });
});
