import { expect } from 'chai';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openAccessFile } from '../../src/api/access/access-file.js';
import { serveParser, withConfigFile } from '../../src/cli/config/file.js';
import { clientCredentials } from '../../src/cli/credentials.js';
import { errorMessage } from '../../src/runtime/errors.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { savedForms, windows1252 } from '../support/saved-text.js';

describe('A file as editors and shells save it', () => {
  let directory: string;
  let file: string;
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-saved-'));
    file = join(directory, 'file');
  });
  after(() => rm(directory, { recursive: true }));

  /** Returns a function that saves a content, and returns the result of `read` or its error message. */
  const reader = (read: () => Promise<unknown>) => async (content: string | Buffer) => {
    await writeFile(file, content);
    return read().catch(errorMessage);
  };
  const dataDir = reader(
    async () =>
      (await withConfigFile(serveParser().parse([], { from: 'user' }), file)).opts<{ dataDir?: string }>()
        .dataDir,
  );
  const user = reader(async () => (await openAccessFile(file, silentLogger)).policy.userNamed('zoé')?.name);
  const token = reader(async () => (await clientCredentials({ tokenFile: file, endpoints: [] })).token);
  const access = '{"users": {\n"zoé": {"roles": ["root"]}\n}}\n';
  const notUtf8 = 'the text is not valid Unicode; save the file as UTF-8';

  for (const [name, read, text, expected] of [
    ['configuration', dataDir, 'id: 1\ndata-dir: café\n', 'café'],
    ['access file', user, access, 'zoé'],
    ['token', token, 'secret\n', 'secret'],
  ] as const) {
    it(`is the same ${name}`, async () => {
      for (const [form, content] of savedForms(text)) expect(await read(content), form).to.equal(expected);
    });
  }

  it('is a configuration with Windows-1252 in a comment, but not in a value', async () => {
    expect(await dataDir(windows1252('# café\ndata-dir: d\n'))).to.equal('d');
    expect(await dataDir(windows1252('id: 1\ndata-dir: café\n'))).to.equal(`${file}:2: data-dir: ${notUtf8}`);
  });

  it('is refused with the cause if it has a no-break space between its words', async () => {
    expect(await dataDir('id:\u00a01\ndata-dir: d\n')).to.match(/:1: .*no-break space/);
    expect(await user(access.replace(' ', '\u00a0'))).to.match(/line 1: .*no-break space/);
  });

  it('is no access file if it is ambiguous or malformed', async () => {
    for (const [content, problem] of [
      [windows1252(access), `line 2: users: ${notUtf8}`],
      [access.replace('\n}', ',\n"zoé": {"roles": []}}'), 'line 3: users["zoé"]: the field occurs twice'],
      [access.replace('"root"', 'secret'), 'line 2: users["zoé"].roles[0]: expected a JSON value or "]"'],
    ] as const)
      expect(await user(content)).to.equal(`access file ${file}: ${problem}`);
  });
});
