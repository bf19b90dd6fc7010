import { expect } from 'chai';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDevDirectory, type RequestedConfig } from '../../../src/cli/dev/directory.js';
import { CommandFailure } from '../../../src/cli/errors.js';
import { rejection } from '../../support/rejection.js';

const requested: RequestedConfig = { engine: 'paxos', replicas: 3, port: 7101 };

describe('The data directory of synod dev', () => {
  let parent: string;
  let directory: string;
  beforeEach(async () => {
    parent = await mkdtemp(join(tmpdir(), 'synod-dev-data-'));
    directory = join(parent, 'some', 'data');
  });
  afterEach(() => rm(parent, { recursive: true }));

  /** Opens and closes the directory, and returns its cluster id. */
  const clusterIdOf = async (newId: string): Promise<string> => {
    const { clusterId, close } = await openDevDirectory(directory, requested, () => newId);
    await close();
    return clusterId;
  };
  const refusal = (config: RequestedConfig = requested): Promise<CommandFailure> =>
    rejection(
      openDevDirectory(directory, config, () => 'another'),
      CommandFailure,
    );

  it('is created with its parents, and keeps its cluster id', async () => {
    expect(await clusterIdOf('drawn')).to.equal('drawn');
    expect(await readdir(directory)).to.deep.equal(['dev.json', 'lock']);
    expect(JSON.parse(await readFile(join(directory, 'dev.json'), 'utf8'))).to.deep.equal({
      formatVersion: 1,
      clusterId: 'drawn',
      engine: 'paxos',
      replicas: 3,
      port: 7101,
    });
    expect(await clusterIdOf('another')).to.equal('drawn');
  });

  it('can be the root of a new volume', async () => {
    for (const name of ['lost+found', '.fseventsd']) await mkdir(join(directory, name), { recursive: true });
    expect(await clusterIdOf('drawn')).to.equal('drawn');
  });

  it('is created again after an interrupted start', async () => {
    await mkdir(directory, { recursive: true });
    await writeFile(join(directory, 'dev.json.new'), '{"form');
    await writeFile(join(directory, '.probe'), '');
    expect(await clusterIdOf('drawn')).to.equal('drawn');
    expect(await readdir(directory)).to.deep.equal(['dev.json', 'lock']);
  });

  it('is locked by one process, also during creation', async () => {
    const { close } = await openDevDirectory(directory, requested, () => 'drawn');
    const { exitCode, message } = await refusal();
    expect(exitCode).to.equal(78);
    expect(message).to.contain(`the data directory ${directory} is in use by`);
    await close();
    expect(await clusterIdOf('another')).to.equal('drawn');
  });

  it('is unlocked after a rejected start', async () => {
    expect(await clusterIdOf('drawn')).to.equal('drawn');
    await refusal({ ...requested, replicas: 5 });
    expect(await clusterIdOf('another')).to.equal('drawn');
  });

  it('has the engine of its cluster, if none is requested', async () => {
    const engineOf = async (engine: RequestedConfig['engine']): Promise<string> => {
      const opened = await openDevDirectory(directory, { ...requested, engine }, () => 'drawn');
      await opened.close();
      return opened.engine;
    };
    for (const engine of ['omnipaxos', undefined, 'omnipaxos'] as const) {
      expect(await engineOf(engine)).to.equal('omnipaxos');
    }
    const { message } = await refusal({ ...requested, engine: 'paxos' });
    expect(message).to.match(/with the omnipaxos engine; the flags describe .* with the paxos engine/);
  });

  it('rejects another configuration, and prints both with the command for the existing cluster', async () => {
    await clusterIdOf('drawn');
    const fewer = await refusal({ ...requested, replicas: 1 });
    expect(fewer.exitCode).to.equal(78);
    expect(fewer.message)
      .to.contain(
        `${directory} belongs to a cluster with 3 replicas on ports 7101 to 7103 with the paxos engine`,
      )
      .and.to.contain('the flags describe 1 replica on port 7101 with the paxos engine')
      .and.to.contain(`synod dev --data-dir ${directory} --replicas 3 --port 7101)`);
    const elsewhere = await refusal({ ...requested, port: 7201 });
    expect(elsewhere.message).to.contain('ports 7201 to 7203');
  });

  it('is rejected and left unchanged if it contains other files', async () => {
    await mkdir(directory, { recursive: true });
    for (const name of ['a', 'b', 'c', 'd']) await writeFile(join(directory, name), '');
    const { exitCode, message } = await refusal();
    expect(exitCode).to.equal(78);
    expect(message)
      .to.contain('is not a data directory')
      .and.to.contain('no dev.json, but contains a, b, c, …;');
    expect(await readdir(directory)).to.deep.equal(['a', 'b', 'c', 'd']);
  });

  for (const text of [
    '',
    '{',
    '{}',
    '{"formatVersion":2,"clusterId":"x","engine":"paxos","replicas":3,"port":1}',
  ]) {
    it(`is rejected if dev.json is ${text === '' ? 'empty' : text}`, async () => {
      await mkdir(directory, { recursive: true });
      await writeFile(join(directory, 'dev.json'), text);
      const { exitCode, message } = await refusal();
      expect(exitCode).to.equal(78);
      expect(message).to.contain(
        `${join(directory, 'dev.json')} is not in the format of this version of synod dev`,
      );
    });
  }

  it('is rejected if its path is a file, or below a file', async () => {
    directory = join(parent, 'file');
    await writeFile(directory, '');
    expect((await refusal()).message).to.equal(`${directory} cannot be read: not a directory`);
    directory = join(parent, 'file', 'below');
    expect((await refusal()).message).to.equal(`${directory} cannot be read: not a directory`);
  });
});
