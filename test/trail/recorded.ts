import { expect } from 'chai';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runClient } from '../support/run-client.js';
import type { Line } from './member.js';

export interface HistoryJson {
  readonly changes: {
    revision: number;
    lastRevision: number;
    time: string | null;
    kind: string;
    key: string;
    keys: number;
    by?: { user: string | null; address: string | null; operation: string; lease: string | null } | null;
  }[];
  readonly hasMore: boolean;
  readonly gaps: unknown[];
  readonly trailGaps?: { fromRevision: number; toRevision: number }[];
}

/** The complete lines of a trail with one of these types. */
export function linesIn(directory: string, ...types: string[]): Line[] {
  const text = readdirSync(directory)
    .sort()
    .map((name) => readFileSync(join(directory, name), 'utf8'))
    .join('');
  const lines = text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Line);
  return lines.filter(({ type }) => types.includes(type));
}

/** Runs a command that must succeed. */
export async function synod(...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runClient(words);
  expect(exitCode, stderr).to.equal(0);
  return stdout;
}

export const history = async (...words: string[]): Promise<HistoryJson> =>
  JSON.parse(await synod('history', '--json', ...words)) as HistoryJson;

/** Checks that each revision through the last has one record or lies in a gap, and returns the reasons of the gaps. */
export function expectEachOnce(directory: string, lastRevision: number): unknown[] {
  const covered: number[] = [];
  for (const line of linesIn(directory, 'change', 'gap')) {
    if (line.type === 'gap')
      for (let revision = Number(line['fromRevision']); revision <= line.revision; revision += 1)
        covered.push(revision);
    else if ('keys' in line && !('continues' in line)) covered.push(line.revision);
  }
  const wrong = covered.findIndex((revision, index) => revision !== index + 2);
  expect(covered.slice(wrong - 2, wrong + 2), `revision ${wrong + 2} in ${directory}`).to.satisfy(
    () => wrong === -1,
  );
  expect(covered.length + 1).to.be.at.least(lastRevision);
  return linesIn(directory, 'gap').map(({ reason }) => reason);
}
