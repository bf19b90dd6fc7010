import { execFile } from 'node:child_process';
import { appendFile, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { z } from 'zod';
import { describeSystemError } from '../../runtime/errors.js';
import { simulatedEngines } from '../../sim/seed-result.js';
import { emptyTotals, mergeTotals, totals as totalsSchema } from '../../sim/totals.js';
import { storageFailure, wrongUsage, type ExitCode } from '../errors.js';
import { isSystemError } from '../format.js';
import { printJson, type Terminal } from '../terminal.js';
import { replayCommand } from './replay.js';
import { engineReport, engineText, exitCodeOf, type EngineReport } from './report.js';

const revision = z.object({
  /** Output of `git rev-parse HEAD`. */
  commit: z.string(),
  /** Whether the working tree had no changes. */
  isClean: z.boolean(),
});

const part = z.object({
  engine: z.enum(simulatedEngines),
  from: z.number(),
  seeds: z.number(),
  replicas: z.number(),
  groups: z.number().optional(),
  operations: z.number(),
  ...revision.shape,
  totals: totalsSchema,
});

/** Revision of the simulated software. */
export type SourceRevision = Readonly<z.infer<typeof revision>>;
/** The recorded result of a range of seeds. */
export type Part = Readonly<z.infer<typeof part>>;

const run = promisify(execFile);
const sourceDirectory = dirname(fileURLToPath(import.meta.url));

/** @throws CommandFailure outside of a git checkout */
export async function readSourceRevision(): Promise<SourceRevision> {
  const git = async (...words: readonly string[]): Promise<string> =>
    (await run('git', words, { cwd: sourceDirectory })).stdout.trim();
  try {
    return {
      commit: await git('rev-parse', 'HEAD'),
      isClean: (await git('status', '--porcelain')) === '',
    };
  } catch {
    throw wrongUsage(
      `--record stores the current commit, but ${sourceDirectory} is not in a git checkout; omit the flag`,
    );
  }
}

/** Returns the parts in a file; empty if the file does not exist. @throws CommandFailure if it cannot be read */
export async function readParts(file: string): Promise<Part[]> {
  const text = await readText(file);
  return text.split('\n').flatMap((line) => {
    const parsed = part.safeParse(parseJson(line));
    // The last line is incomplete if the run was killed.
    return parsed.success ? [parsed.data] : [];
  });
}

/** Appends a part to a file. @throws CommandFailure if it cannot be written */
export async function appendPart(file: string, added: Part): Promise<void> {
  const text = await readText(file);
  const isIncomplete = text !== '' && !text.endsWith('\n');
  try {
    await appendFile(file, `${isIncomplete ? '\n' : ''}${JSON.stringify(added)}\n`);
  } catch (error) {
    throw storageFailure(`${file}: ${describeSystemError(error)}`);
  }
}

async function readText(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return '';
    throw wrongUsage(`${file} cannot be read: ${describeSystemError(error)}`);
  }
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

/** The sum of parts with the same engine and size. */
interface Series {
  readonly replicas: number;
  readonly groups?: number;
  readonly operations: number;
  /** The simulated seeds, as contiguous ranges. */
  readonly stretches: readonly (readonly [first: number, last: number])[];
  readonly report: EngineReport;
}

/** Prints the totals of all parts of the most recently recorded commit. @throws CommandFailure */
export async function printTotals(file: string, json: boolean, terminal: Terminal): Promise<ExitCode> {
  const parts = await readParts(file);
  const last = parts.at(-1);
  if (last === undefined) {
    throw wrongUsage(`${file} contains no results; record some with synod sim --seeds 1000 --record ${file}`);
  }
  const { commit, isClean } = last;
  const own = parts.filter((part) => part.commit === commit && part.isClean === isClean);
  const series = seriesOf(own);
  if (json) printJson(terminal, { commit, isClean, series });
  else terminal.out(totalsText({ commit, isClean, others: parts.length - own.length, series }));
  return exitCodeOf(series.map(({ report }) => report));
}

function seriesOf(parts: readonly Part[]): Series[] {
  const partsByName = Map.groupBy(
    parts,
    (part) => `${part.engine} ${part.replicas} ${part.groups ?? 'none'} ${part.operations}`,
  );
  return [...partsByName.values()].map(sumOf);
}

function sumOf(parts: readonly Part[]): Series {
  const kept = withoutOverlaps(parts);
  const [{ engine, replicas, groups, operations }] = kept;
  const size = { replicas, operations, ...(groups === undefined ? {} : { groups }) };
  const stretches: [number, number][] = [];
  let totals = emptyTotals(engine);
  for (const part of kept) {
    totals = mergeTotals(totals, part.totals);
    const end = stretches.at(-1);
    const last = part.from + part.seeds - 1;
    if (end?.[1] === part.from - 1) end[1] = last;
    else stretches.push([part.from, last]);
  }
  const report = engineReport(totals, null, size, false);
  return { ...size, stretches, report };
}

/** Sorts the parts and drops those that overlap an earlier one, so that no seed counts twice. */
function withoutOverlaps(parts: readonly Part[]): [Part, ...Part[]] {
  const [first, ...rest] = [...parts].sort((one, other) => one.from - other.from);
  if (first === undefined) throw new RangeError('a series has at least one part');
  const kept: [Part, ...Part[]] = [first];
  let next = first.from + first.seeds;
  for (const part of rest) {
    if (part.from < next) continue;
    kept.push(part);
    next = part.from + part.seeds;
  }
  return kept;
}

function totalsText({
  commit,
  isClean,
  others,
  series,
}: {
  readonly commit: string;
  readonly isClean: boolean;
  readonly others: number;
  readonly series: readonly Series[];
}): string {
  const changes = isClean ? '' : ' with local changes, so parts may come from different code';
  const ignored = others === 0 ? '' : `; ignoring ${others} parts of other commits`;
  return [`commit ${commit}${changes}${ignored}\n`, ...series.map(seriesText)].join('');
}

function seriesText({ stretches, report, ...size }: Series): string {
  const { engine, failed } = report;
  const stretchText = stretches.map(([first, end]) => `${first} to ${end}`).join(', ');
  const gaps = stretches
    .slice(1)
    .map(([first], index) => `${(stretches[index]?.[1] ?? 0) + 1} to ${first - 1}`);
  const gapText = gaps.length === 0 ? '' : `; missing: ${gaps.join(', ')}`;
  const failures = failed.map(
    ({ seed, check }) => `${replayCommand({ engine, seed, ...size })}  # ${check}\n`,
  );
  const groupText = size.groups === undefined ? '' : ` with ${size.groups} groups`;
  return `\nseeds ${stretchText}${groupText}${gapText}\n${engineText(report)}${failures.join('')}`;
}
