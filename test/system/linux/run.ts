import { spawnSync } from 'node:child_process';

/** Runs a program to its end. @throws Error if it fails */
export function run(program: string, ...words: string[]): void {
  const { status, stderr } = spawnSync(program, words, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} ${words.join(' ')} failed: ${stderr}`);
}
