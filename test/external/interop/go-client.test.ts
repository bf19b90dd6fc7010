import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { killCommands } from '../../system/processes/command.js';
import { devCluster, type DevCluster } from '../../system/processes/dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

/** Resolves with the output of a script, and rejects with it if the script fails. */
async function shell(script: string, cwd = '.', variables: NodeJS.ProcessEnv = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, ...variables } };
  const { stdout } = await promisify(execFile)('sh', ['-ec', `exec 3>&1; { ${script}\n} >&2`], options);
  return stdout.trim();
}

async function blocksOfManual(language: string): Promise<string[]> {
  const manual = await readFile('clients/go/README.md', 'utf8');
  return [...manual.matchAll(/^```(\w+)\n([^`]*)^```$/gm)]
    .filter(([, name]) => name === language)
    .map(([, , text = '']) => text);
}

describe('the Go client', function () {
  this.timeout(600_000);

  it('follows its rules against scripted servers', async () => {
    expect(await shell('build/clients/go/tests -test.v; echo passed >&3')).to.equal('passed');
  });

  it('carries the license', async () => {
    expect(await readFile('clients/go/LICENSE', 'utf8')).to.equal(await readFile('LICENSE', 'utf8'));
  });

  describe('runs the first lines of its manual after an installation', () => {
    let directory: TemporaryDirectory;
    let cluster: DevCluster;

    before(async () => {
      directory = await temporaryDirectory();
      cluster = await devCluster(await freePorts(3));
    });
    after(async () => {
      await killCommands();
      await directory.remove();
    });

    async function expectWorks(name: string, commands: string, variables: NodeJS.ProcessEnv): Promise<void> {
      const [lines = '', importLine = ''] = await blocksOfManual('go');
      const body = lines
        .replaceAll(/127\.0\.0\.1:710(\d)/g, (_, id: string) => cluster.addresses[Number(id) - 1] ?? '')
        .replace('greeting', name);
      const imports = 'import ("context"; "fmt"; "log"; clientv3 "go.etcd.io/etcd/client/v3")';
      const module = join(directory.path, name);
      await mkdir(module);
      await writeFile(
        join(module, 'main.go'),
        `package main\n${imports}\n${importLine}func main() {\n${body}}\n`,
      );
      // All other modules come from the cache, which the client's own checksums verify.
      await shell('go mod tidy -diff', 'clients/go');
      await cp('clients/go/go.sum', join(module, 'go.sum'));
      const cache = pathToFileURL(join(await shell('go env GOMODCACHE >&3'), 'cache/download')).href;
      const offline = { GOPROXY: cache, GOSUMDB: 'off' };
      const output = await shell(`go mod init example\n${commands}go run . >&3`, module, {
        ...offline,
        ...variables,
      });
      expect(output).to.equal('written exactly once');
      const { stdout } = await runClient(['get', name, '--endpoints', cluster.addresses.join()]);
      expect(stdout).to.equal('hello\n');
    }

    it('from a clone', async () => {
      const [commands = ''] = await blocksOfManual('sh');
      await expectWorks('clone', commands, { CLONE: resolve('.') });
    });

    it('from a git URL', async () => {
      const [, commands = ''] = await blocksOfManual('sh');
      const repository = join(directory.path, 'repository');
      const ownSettings = { GIT_CONFIG_GLOBAL: join(directory.path, 'gitconfig') };
      await writeFile(
        ownSettings.GIT_CONFIG_GLOBAL,
        '[protocol]\nallow = never\n[protocol "file"]\nallow = always\n',
      );
      await cp('clients/go', join(repository, 'clients/go'), { recursive: true });
      const commit =
        'git init; git add .; git -c user.name=test -c user.email=test@synod.invalid commit -m client';
      await shell(commit, repository, ownSettings);
      // The usual cache would keep this repository, so the installation gets its own. The program is then built from
      // the installed files and the usual cache, which saves compiling gRPC again.
      const script = `usual=$(go env GOMODCACHE)
        export GOMODCACHE="$OWN_CACHE" GOFLAGS="$(go env GOFLAGS) -modcacherw"
        ${commands}
        go mod edit -replace "$(go list -m -f '{{.Path}}={{.Dir}}' synod.invalid/synod.git/clients/go)"
        export GOMODCACHE="$usual"\n`;
      const OWN_CACHE = join(directory.path, 'modules');
      await expectWorks('git', script, { ...ownSettings, OWN_CACHE, URL: pathToFileURL(repository).href });
    });
  });
});
