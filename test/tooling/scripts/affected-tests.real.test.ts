import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';

/** Returns the slow files in the order in which `.ci/run` would start them. */
function affectedBy(changed: readonly string[], checkout = '.'): string[] {
  const words = [resolve('scripts/select-tests.js'), 'affected'];
  const input = changed.join('\n');
  const output = execFileSync(process.execPath, words, { cwd: checkout, input, encoding: 'utf8' });
  return output.match(/(?<=^test\/).*?(?=(\.soak)?\.test\.ts$)/gm) ?? [];
}

const definition = (name: string): string =>
  `({ example: 'synod ${name} --fast', load: () => import('./command.js') });`;

const checkout = {
  'src/common.ts': '',
  'src/types.ts': '',
  'src/fence.ts': "import './common.js';",
  'src/cli/main.ts': "import './program.js';",
  'src/cli/program.ts': "import './move/definition.js';\nimport './serve/definition.js';",
  'src/cli/move/definition.ts': definition('move'),
  'src/cli/move/command.ts': "import '../../fence.js';",
  'src/cli/serve/definition.ts': definition('serve'),
  'src/cli/serve/command.ts': "import '../../common.js';",
  'test/slow-files.txt': 'listed',
  'test/command.ts': "new URL('../src/cli/main.js', import.meta.url);",
  'test/cluster.ts': "import './command.js';\nrun('serve');",
  'test/setup.sh': '',
  'test/fast.test.ts': "import '../src/fence.js';",
  'test/listed.test.ts':
    "import type { A } from '../src/types.js';\nimport '../src/common.js';\nkind('move');",
  'test/move.soak.test.ts': "import './command.js';\nshell('. test/setup.sh && synod move --fast');",
  'test/serve.soak.test.ts': "import './cluster.js';\n// Unlike 'move', it needs no test/setup.sh",
};

describe('the slow files that a change affects', () => {
  let directory: TemporaryDirectory;
  const affected = (...changed: string[]): string[] => affectedBy(changed, directory.path);

  before(async () => {
    directory = await temporaryDirectory();
    for (const [name, text] of Object.entries(checkout)) {
      mkdirSync(dirname(join(directory.path, name)), { recursive: true });
      writeFileSync(join(directory.path, name), text);
    }
  });
  after(() => directory.remove());

  it('are the changed ones, the latest first', () => {
    const changed = ['test/serve.soak.test.ts', 'test/fast.test.ts', 'test/listed.test.ts'];
    expect(affected(...changed)).to.deep.equal(['serve', 'listed']);
  });

  it('are those that import a changed helper, or name its path', () => {
    expect(affected('test/cluster.ts')).to.deep.equal(['serve']);
    expect(affected('test/setup.sh')).to.deep.equal(['move']);
  });

  it('are those that run a changed command, themselves or through a helper', () => {
    expect(affected('src/fence.ts')).to.deep.equal(['move']);
    expect(affected('src/cli/serve/command.ts')).to.deep.equal(['serve']);
  });

  it('are none for a type, a deleted file, or no change', () => {
    expect(affected('src/types.ts', 'src/deleted.ts')).to.deep.equal([]);
    expect(affected()).to.deep.equal([]);
  });

  it('begin with the test of a rarely used file, and then with the nearest', () => {
    expect(affected('src/common.ts')).to.deep.equal(['listed', 'move', 'serve']);
    expect(affected('src/common.ts', 'test/cluster.ts')).to.deep.equal(['serve', 'listed', 'move']);
  });

  it('are the moves first if the fence has changed in this repository', () => {
    const files = affectedBy(['src/migration/hold.ts']);
    expect(files.slice(0, 10)).to.include('external/differential/fence');
    expect(files).not.to.include('system/processes/tls');
  });

  it('are found for the servers, the page and the client commands of this repository', () => {
    expect(affectedBy(['src/cli/serve/command.ts'])).to.include.members([
      'system/processes/serve',
      'system/processes/dev',
    ]);
    expect(affectedBy(['src/page/browser/headline.tsx'])).to.include('page/dev');
    expect(affectedBy(['src/cli/quota/commands.ts'])).to.include('cli/quota.real');
  });
});
