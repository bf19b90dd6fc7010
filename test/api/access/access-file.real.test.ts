import { expect } from 'chai';
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AccessFileError, openAccessFile, type AccessFile } from '../../../src/api/access/access-file.js';
import { silentLogger, type LogEvent, type LogFields } from '../../../src/runtime/logger.js';
import { rejection } from '../../support/rejection.js';
import { untilTrue } from '../../support/peer-streams.js';

describe('the access file of a replica', () => {
  let directory: string;
  let path: string;
  let file: AccessFile;
  let logged: [LogEvent, LogFields | undefined][];

  const log = (event: LogEvent, _message: string, fields?: LogFields) => logged.push([event, fields]);
  const textWith = (...users: string[]): string =>
    JSON.stringify({ users: Object.fromEntries(users.map((name) => [name, { roles: [] }])) });
  const hasUser = (name: string): boolean => file.policy.userNamed(name) !== undefined;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-access-'));
    path = join(directory, 'access.json');
    logged = [];
    await writeFile(path, textWith('ann'));
    file = await openAccessFile(path, { ...silentLogger, info: log, error: log });
    file.watch();
  });
  afterEach(async () => {
    file.close();
    await rm(directory, { recursive: true });
  });

  it('is in force again after a change, in place or by another file', async () => {
    await writeFile(path, textWith('bob'));
    await untilTrue('the change is in force', () => hasUser('bob'));
    expect(hasUser('ann')).to.equal(false);
    await writeFile(`${path}.new`, textWith('cid'));
    await rename(`${path}.new`, path);
    await untilTrue('the change is in force', () => hasUser('cid'));
    expect(logged.map(([event]) => event)).to.deep.equal(['access-changed', 'access-changed']);
  });

  it('stays in force while its new version is not valid or missing, which is logged once', async () => {
    await writeFile(path, textWith('bob').replace('roles', 'rules'));
    await untilTrue('the problem is logged', () => logged.length === 1);
    await rm(path);
    await untilTrue('the problem is logged', () => logged.length === 2);
    await new Promise((resolve) => setTimeout(resolve, 1500));
    expect(logged.map(([event]) => event)).to.deep.equal(['access-file-invalid', 'access-file-invalid']);
    expect(logged[0]?.[1]?.['error']).to.include(path).and.include('users.bob');
    expect(hasUser('ann')).to.equal(true);
    await writeFile(path, textWith('bob'));
    await untilTrue('the change is in force', () => hasUser('bob'));
  });

  it('must be valid at the start', async () => {
    await writeFile(path, '{');
    const error = await rejection(openAccessFile(path, silentLogger), AccessFileError);
    expect(error.message).to.equal(`access file ${path}: line 1: the text ends without the closing "}"`);
    const missing = await rejection(openAccessFile(join(directory, 'none'), silentLogger), AccessFileError);
    expect(missing.message).to.include('ENOENT');
  });
});
