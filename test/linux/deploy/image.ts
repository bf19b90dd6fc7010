import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

/** A process in a root of its own. */
export class Container {
  output = '';
  readonly exitCode: Promise<number | null>;

  constructor(private readonly child: ChildProcess) {
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.output += chunk.toString()));
    this.exitCode = once(child, 'close').then(() => child.exitCode);
  }

  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }

  /** Returns the output. @throws Error unless the exit code is 0 */
  async succeeded(): Promise<string> {
    if ((await this.exitCode) === 0) return this.output;
    throw new Error(`exit code ${this.child.exitCode}: ${this.output}`);
  }

  stop(): Promise<number | null> {
    this.child.kill('SIGTERM');
    return this.exitCode;
  }
}

export interface ContainerOptions {
  /** Paths of this machine, by their path in the container. */
  readonly mounts?: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** The words that enter a network namespace. */
  readonly network?: readonly string[];
  readonly isWritable?: boolean;
}

/** Mounted read-only in place of the base image. */
const baseImage: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    ['/bin', '/lib', '/lib64', '/usr/bin', '/usr/lib', '/usr/lib64', '/usr/share']
      .filter((path) => existsSync(path))
      .map((path) => [path, path]),
  ),
  '/opt/node': dirname(dirname(process.execPath)),
};

/** The result of the steps of a container file, which run in an empty root without a container engine. */
export class Image {
  /** The arguments of ENTRYPOINT, CMD and HEALTHCHECK. */
  readonly commands = new Map<string, readonly string[]>();
  #directory = '/';
  #user = '0';

  private constructor(private readonly root: string) {}

  /** @param context the folder that COPY reads */
  static async build(file: string, context: string, root: string): Promise<Image> {
    const image = new Image(root);
    const steps = readFileSync(file, 'utf8')
      .replaceAll('\\\n', '')
      .matchAll(/^(\w+) (.*)$/gm);
    for (const [, instruction, text] of steps) await image.#step(instruction!, text!, context);
    return image;
  }

  start(command: readonly string[], options: ContainerOptions = {}): Container {
    const { mounts = {}, environment = {}, network = [], isWritable = false } = options;
    const { root } = this;
    const bind = (flags: string, paths: Readonly<Record<string, string>>) =>
      Object.entries(paths).map(([target, source]) => {
        if (!existsSync(root + target)) mkdirSync(root + target, { recursive: true });
        return `mount ${flags} '${source}' '${root}${target}'`;
      });
    const script = [
      ...bind(isWritable ? '--bind' : '--bind -r', { '/': root }),
      ...bind('--rbind -r', baseImage),
      ...bind('--rbind', { '/dev': '/dev', '/proc': '/proc', ...mounts }),
      `exec unshare --map-user=${this.#user} --map-group=${this.#user} --root='${root}' --wd=${this.#directory} "$@"`,
    ];
    const [program = '', ...words] = [
      ...network,
      'unshare',
      '-rm',
      'sh',
      '-ec',
      script.join('\n'),
      'sh',
      ...command,
    ];
    const env = { PATH: '/usr/local/bin:/opt/node/bin:/usr/bin:/bin', ...environment };
    return new Container(spawn(program, words, { env, stdio: ['ignore', 'pipe', 'pipe'] }));
  }

  async #step(instruction: string, text: string, context: string): Promise<void> {
    switch (instruction) {
      case 'FROM':
        this.#createRoot();
        return;
      case 'WORKDIR':
        this.#directory = text;
        return void mkdirSync(this.root + text, { recursive: true });
      case 'COPY': {
        const sources = text.split(' ');
        const target = this.root + resolve(this.#directory, sources.pop()!);
        return void execFileSync('sh', ['-c', `cp -p ${sources.join(' ')} '${target}'`], { cwd: context });
      }
      case 'RUN':
        return this.#run(text);
      case 'USER':
        this.#user = text.split(':')[0]!;
        return;
      case 'HEALTHCHECK':
      case 'ENTRYPOINT':
      case 'CMD':
        return void this.commands.set(instruction, JSON.parse(text.replace(/^CMD /, '')) as string[]);
      case 'VOLUME':
      case 'EXPOSE':
        return;
      default:
        throw new Error(`the instruction ${instruction} is not implemented`);
    }
  }

  #createRoot(): void {
    for (const folder of ['etc', 'tmp', 'usr/local/bin'])
      mkdirSync(join(this.root, folder), { recursive: true });
    // A namespace of an unprivileged user has a single user id.
    writeFileSync(join(this.root, 'etc/passwd'), 'node:x:0:0::/tmp:/bin/sh\n');
    writeFileSync(join(this.root, 'etc/group'), 'node:x:0:\n');
    writeFileSync(join(this.root, 'etc/hosts'), '127.0.0.1 localhost\n');
    writeFileSync(join(this.root, 'etc/nsswitch.conf'), 'hosts: files\n');
  }

  /** There is no network, so npm gets the packages that `make test-linux` has downloaded. */
  async #run(script: string): Promise<void> {
    const cache = /--cache (\S+)/.exec(script)?.[1];
    if (cache !== undefined) execFileSync('cp', ['-R', 'build/linux/npm-cache', this.root + cache]);
    const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
    const environment = { npm_config_offline: 'true', npm_config_registry: registry };
    await this.start(['sh', '-c', script], { environment, isWritable: true }).succeeded();
  }
}
