import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/** A program that the benchmark needs and does not find. */
export class MissingProgramError extends Error {}

/** Runs a program and returns its output. @throws MissingProgramError if it does not exist */
export function run(
  program: string,
  programArguments: readonly string[],
  advice: string,
  cwd?: string,
): string {
  const { error, status, stdout, stderr } = spawnSync(program, programArguments, { encoding: 'utf8', cwd });
  if (error !== undefined) throw new MissingProgramError(`${program} is not installed: ${advice}`);
  if (status !== 0) throw new Error(`${program} ${programArguments.join(' ')} failed:\n${stderr}`);
  return stdout;
}

export const checkH2load = (): void =>
  void run('h2load', ['--version'], "install Debian's package nghttp2-client");

const goModule = fileURLToPath(new URL('../../../bench/etcd', import.meta.url));
const goPackages = { etcd: '.', load: './load' };
type GoProgram = keyof typeof goPackages;

/** The programs are outside build/bench, which each compilation of the tests deletes. */
export const goProgramPath = (name: GoProgram): string =>
  fileURLToPath(new URL(`../../go/${name}`, import.meta.url));

/** Builds a program of bench/etcd unless it is up to date, and returns its path. @throws MissingProgramError */
export function buildGoProgram(name: GoProgram): string {
  const path = goProgramPath(name);
  run(
    'go',
    ['build', '-o', path, goPackages[name]],
    'install the version that bench/etcd/go.mod requires',
    goModule,
  );
  return path;
}
