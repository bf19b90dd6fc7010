import { expect } from 'chai';
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { TestProcess, type ExitedProcess } from '../../support/process.js';
import { execute, pathOf } from './programs.js';

/** The checkout that each machine gets a copy of, with its uncommitted changes. */
const source = resolve(process.env['SYNOD_SOURCE'] ?? '');

const isRoot = process.getuid?.() === 0;
const userId = 65_534;
const asUser = isRoot ? [pathOf('setpriv'), `--reuid=${userId}`, `--regid=${userId}`, '--clear-groups'] : [];

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'synod-machine-'));
  chmodSync(folder, 0o755);
  return folder;
}

function handOver(path: string): void {
  if (isRoot) execute('chown', '-R', `${userId}:${userId}`, path);
}

let npmSettings: NodeJS.ProcessEnv | undefined;

/** All machines reach the registry as the caller does, and share one cache. */
function sharedNpmSettings(): NodeJS.ProcessEnv {
  if (npmSettings !== undefined) return npmSettings;
  const cache = newFolder();
  handOver(cache);
  process.on('exit', () => rmSync(cache, { recursive: true, force: true }));
  npmSettings = { npm_config_cache: cache, npm_config_prefer_offline: 'true' };
  for (const name of ['registry', 'cafile', 'proxy', 'https_proxy']) {
    const value = execute('npm', 'config', 'get', name.replace('_', '-'));
    if (value !== 'null') npmSettings[`npm_config_${name}`] = value;
  }
  return npmSettings;
}

/**
 * A stranger's machine: a user who is not root, with an empty home and a fresh copy of the source. It has the Node.js and the tools of
 * the caller until a row changes them.
 */
export class Machine {
  readonly home = newFolder();
  /** The first folder in PATH. */
  readonly bin = join(this.home, 'bin');
  checkout = join(this.home, 'synod');
  readonly variables: NodeJS.ProcessEnv = {
    HOME: this.home,
    PATH: `${this.bin}:/usr/bin:/bin`,
    ...sharedNpmSettings(),
  };
  /** Each command runs through these programs. */
  readonly wrappers = [...asUser];
  /** The names that lead to 127.0.0.1. */
  readonly loopbackNames = ['localhost'];
  readonly #processes: TestProcess[] = [];

  constructor() {
    mkdirSync(this.bin);
    for (const name of ['node', 'npm', 'make']) this.link(name, pathOf(name));
    const listed = execute(
      'git',
      '-C',
      source,
      'ls-files',
      '-z',
      '--cached',
      '--others',
      '--exclude-standard',
    );
    for (const path of ['.git', ...listed.split('\0')].filter(
      (each) => each !== '' && existsSync(join(source, each)),
    ))
      cpSync(join(source, path), join(this.checkout, path), { recursive: true, verbatimSymlinks: true });
    handOver(this.home);
  }

  link(command: string, target: string): void {
    rmSync(join(this.bin, command), { force: true });
    symlinkSync(target, join(this.bin, command));
  }

  /** Copies a folder into the home, because the user may be unable to read the original. Returns the copy. */
  add(folder: string): string {
    const copy = join(this.home, basename(folder));
    execute('cp', '-a', folder, copy);
    handOver(copy);
    return copy;
  }

  async moveCheckout(path: string): Promise<void> {
    const target = join(this.home, path);
    mkdirSync(dirname(target), { recursive: true });
    handOver(dirname(target));
    await this.run('mv "$PWD" "$TARGET"', { TARGET: target });
    this.checkout = target;
  }

  /** Runs all later commands as root of new namespaces, which `setup` prepares. */
  async enter(namespaces: readonly string[], setup: string): Promise<void> {
    const holder = this.#spawn(
      [
        pathOf('unshare'),
        '--map-root-user',
        ...namespaces,
        '/bin/sh',
        '-ec',
        `${setup}\necho ready\nread end`,
      ],
      { PATH: process.env['PATH'] },
    );
    await holder.printed('stdout', /^ready$/m);
    this.wrappers.push(
      pathOf('nsenter'),
      `--target=${holder.pid}`,
      '--user',
      '--preserve-credentials',
      ...namespaces,
    );
  }

  /** Starts a line of the shell in the checkout, as a job with its own process group. */
  start(line: string, variables: NodeJS.ProcessEnv = {}): TestProcess {
    return this.#spawn(['/bin/sh', '-c', `cd "$0" || exit; ${line}`, this.checkout], variables);
  }

  /** Fails unless the line succeeds. */
  async run(line: string, variables: NodeJS.ProcessEnv = {}): Promise<ExitedProcess> {
    const child = this.start(line, variables);
    const result = await child.exited;
    expect(result.exit, `${line}\n${child.output.slice(-20_000)}\n`).to.equal(0);
    return result;
  }

  remove(): void {
    for (const child of this.#processes.toReversed()) {
      try {
        if (child.exit === undefined) child.killGroup('SIGKILL');
      } catch {
        // The group has just ended.
      }
    }
    // Replicas of a killed `dev` exit on their own, and may create files until then.
    rmSync(this.home, { recursive: true, maxRetries: 30, retryDelay: 100 });
  }

  #spawn(words: readonly string[], variables: NodeJS.ProcessEnv): TestProcess {
    const environment = { ...this.variables, ...variables };
    const child = new TestProcess([...this.wrappers, ...words], environment, {
      directory: '/',
      ownGroup: true,
    });
    this.#processes.push(child);
    return child;
  }
}

const wanted: string[] = process.env['SYNOD_ROWS']?.match(/\S+/g) ?? [];
const defined = new Set<string>();

/** Defines a test on a new machine, unless `ROWS` names only others. */
export function row(name: string, act: (machine: Machine) => Promise<void>): void {
  defined.add(name);
  if (wanted.length > 0 && !wanted.includes(name)) return;
  it(name, async function () {
    this.timeout(60 * 60_000);
    const machine = new Machine();
    const remove = () => machine.remove();
    // The jobs of a machine have their own process groups, so Ctrl-C does not reach them.
    const interrupt = () => process.exit(130);
    process.once('exit', remove).once('SIGINT', interrupt);
    try {
      await act(machine);
    } catch (error) {
      // The full report comes last, and an interrupted run has none.
      console.log(`FAILED ${name}: ${String(error).slice(-3000)}`);
      throw error;
    } finally {
      process.off('exit', remove).off('SIGINT', interrupt);
      remove();
    }
  });
}

export function expectKnownRows(): void {
  expect([...defined], 'the names in ROWS').to.include.members(wanted);
}
