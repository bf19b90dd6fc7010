import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ownCheckout = fileURLToPath(new URL('../../..', import.meta.url));

/** Runs a program and returns its output. */
export function run(program: string, programArguments: readonly string[]): string {
  const { error, status, stdout, stderr } = spawnSync(program, programArguments, { encoding: 'utf8' });
  if (error !== undefined) throw new Error(`cannot run ${program}: ${error.message}`);
  if (status !== 0) throw new Error(`${program} ${programArguments.join(' ')} failed:\n${stderr}`);
  return stdout;
}

/** The path of a program that the Makefile builds from bench/etcd. */
export function goProgram(name: 'etcd' | 'etcdutl' | 'load' | 'delay' | 'volume'): string {
  const path = join(ownCheckout, 'build/go', name);
  if (!existsSync(path)) throw new Error(`${path} does not exist; run make build/go/.built`);
  return path;
}
