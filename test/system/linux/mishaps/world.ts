import { expect } from 'chai';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Clerk } from '../../../../src/index.js';
import { runCommandLine } from '../../../cli/fake-terminal.js';
import { RunningCommand } from '../../processes/command.js';
import { temporaryDirectory } from '../../processes/temporary-directory.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitText } from '../../../support/run-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';

/** Several pages of a list, and several chunks of a snapshot. */
export const keyCount = 2500;
const value = 'v'.repeat(1000);

/** A replica with data, and the files that commands take as their input. */
export async function startWorld() {
  const directory = await temporaryDirectory();
  const [livePort, port] = (await freePorts(3)) as [number, number];
  const variables: Record<string, string> = {
    IN: directory.path,
    LIVE: `127.0.0.1:${livePort}`,
    PORT: `${port}`,
    LISTEN: `127.0.0.1:${port}`,
    PEER: `127.0.0.1:${port + 100}`,
  };
  /** Replaces the variables of a line, and `@` by the flags of a client. */
  const wordsOf = (line: string, own: Record<string, string> = {}): string[] =>
    line
      .replace('@', `--endpoints $LIVE --timeout ${hangLimitText} --json`)
      .replaceAll(/\$([A-Z]+)/g, (_, name: string) => own[name] ?? variables[name]!)
      .split(' ');
  /** Runs a command that must succeed, in this process. */
  const synod = async (line: string, own?: Record<string, string>): Promise<string> => {
    const { exitCode, stdout, stderr } = await runCommandLine(wordsOf(line, own));
    expect(exitCode, `${line}: ${stdout.slice(0, 500)}${stderr}`).to.equal(0);
    return stdout;
  };
  const write = (name: string, text: string) => writeFileSync(join(directory.path, name), text);
  const entries = Array.from({ length: keyCount }, (_, index) => ({ key: `k/${10_000 + index}`, value }));
  const exported = entries.map((entry) => `${JSON.stringify(entry)}\n`).join('');
  write('keys.jsonl', exported);
  write('txn.json', '{"then": [{"put": "a", "value": "b"}]}');
  write('config.yaml', 'id: 1\npeers: 1=127.0.0.1:7201\n');
  const replica = new RunningCommand(
    wordsOf(
      `serve --id 1 --peers 1=127.0.0.1:${livePort + 100} --data-dir $IN/live --keep-history --backup-dir $IN/backups --backup-archive`,
    ),
  );
  await synod('import $IN/keys.jsonl @');
  const { revision } = JSON.parse(await synod('txn $IN/txn.json @')) as { revision: number };
  variables['REVISION'] = `${revision}`;
  await synod('snapshot save $IN/saved.synod @');
  await synod('snapshot save $IN/saved.db --format etcd @');
  await synod('snapshot restore $IN/saved.synod --data-dir $IN/stopped --id 1 --peers 1=$PEER');
  const large = new RunningCommand(
    wordsOf('serve --id 1 --peers 1=$PEER --data-dir $IN/large --state-memory-bytes 1MiB'),
  );
  await synod('import $IN/keys.jsonl @', { LIVE: variables['LISTEN']! });
  // A stop abandons a state file that still has its temporary name.
  await large.until('it has a state file', () =>
    readdirSync(join(directory.path, 'large')).some((name) => /^state-\d+$/.test(name)),
  );
  await large.stop('SIGTERM');
  // A socket cannot be copied.
  rmSync(join(directory.path, 'large/lock'), { recursive: true });
  await replica.until('the archive has all keys', async () =>
    (await synod('backup verify $IN/backups --json')).includes(`"keys":${keyCount + 1}`),
  );
  const archive = join(directory.path, 'archive');
  cpSync(join(directory.path, 'backups'), archive, { recursive: true });
  variables['SEGMENT'] = join(
    archive,
    readdirSync(archive).findLast((name) => name.endsWith('.revisions'))!,
  );

  /** Starts a server. Returns false if it refuses its directory, and fails if it serves without all keys. */
  async function servesAll(line: string, out: string): Promise<boolean> {
    const server = new RunningCommand(wordsOf(line, { OUT: out }));
    const clerk = new Clerk({ endpoints: [variables['LISTEN']!], timeoutMs: hangLimitMs });
    try {
      const outcome = await Promise.race([server.exited, clerk.count({ prefix: 'k/' })]);
      if (typeof outcome === 'number') expect(outcome, 'the keys that are served').to.equal(keyCount);
      else expect(outcome.exit, outcome.stderr).to.equal(78);
      return typeof outcome === 'number';
    } finally {
      await clerk.close();
      await server.stop('SIGTERM');
    }
  }

  const newFolder = () => mkdtempSync(join(directory.path, 'out-'));
  return { wordsOf, synod, servesAll, newFolder, exported, replica, remove: () => directory.remove() };
}

export type World = Awaited<ReturnType<typeof startWorld>>;
