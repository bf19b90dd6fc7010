import { expect } from 'chai';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Clerk } from '../../../src/client/index.js';
import { runProgram } from '../../support/etcd-members.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

const page = 'docs/develop/clients.md';

/** For each language, what a reader adds to the lines of the page. Returns the command that runs them. */
const programs: Record<string, (lines: string, directory: string) => Promise<string[]>> = {
  js: (lines) => Promise.resolve([process.execPath, '--input-type=module', '--eval', lines]),
  python: (lines) => Promise.resolve(['build/clients/python/venv/bin/python', '-B', '-c', lines]),
  async go(lines, directory) {
    const module = (await runProgram(['go', 'list', '-C', 'clients/go', '-m'])).trim();
    const imports = `import ("context"; "fmt"; "log"; clientv3 "go.etcd.io/etcd/client/v3"; synod "${module}")`;
    await writeFile(join(directory, 'main.go'), `package main\n${imports}\nfunc main() {\n${lines}}\n`);
    return ['go', 'run', '-C', 'clients/go', join(directory, 'main.go')];
  },
  async java(lines, directory) {
    const imports = 'import static java.nio.charset.StandardCharsets.UTF_8; import io.etcd.jetcd.*;';
    await writeFile(join(directory, 'Main.java'), `${imports}\nvoid main() throws Exception {\n${lines}}\n`);
    await copyFile('examples/retries/RepeatWrites.java', join(directory, 'RepeatWrites.java'));
    return ['java', '-cp', 'build/interop/java/lib/*', join(directory, 'Main.java')];
  },
};

describe(page, () => {
  let cluster: LocalCluster;
  let directory: TemporaryDirectory;
  before(async () => {
    [cluster, directory] = await Promise.all([startLocalCluster(3), temporaryDirectory()]);
  });
  after(() => Promise.all([cluster.close(), directory.remove()]));

  for (const [language, prepare] of Object.entries(programs))
    it(`begins with five working lines of ${language}`, async () => {
      const [beginning = ''] = (await readFile(page, 'utf8')).split('\n## ');
      const block = beginning.split('```').find((text) => text.startsWith(`${language}\n`)) ?? '';
      const lines = block
        .slice(language.length + 1)
        .replaceAll(/127\.0\.0\.1:710(\d)/g, (_, id: string) => cluster.endpoints[Number(id) - 1] ?? '');
      expect(lines.trim().split('\n')).to.have.length.within(2, 5);
      await using clerk = new Clerk({ endpoints: cluster.endpoints, timeoutMs: hangLimitMs });
      await clerk.delete('greeting');
      expect(await runProgram(await prepare(lines, directory.path))).to.match(
        /^(hello|written exactly once)\n$/,
      );
      expect(await clerk.entry('greeting')).to.include({ value: 'hello', version: 1 });
    });
});
