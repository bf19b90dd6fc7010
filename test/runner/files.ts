/** Says which test files a target runs, and what each of them needs. A file's name is its path below test/, without `.test.ts`. */
import { globSync, readFileSync } from 'node:fs';
import { matchesGlob } from 'node:path';

export const targets = ['test', 'test-real', 'test-all'] as const;
export type Target = (typeof targets)[number];

/** An isolated file gets namespaces of its own, because it mounts file systems, changes the network or uses fixed ports. */
export type Kind = 'deterministic' | 'lab' | 'real' | 'isolated';

/** `make deploy-test` and `make test-machines` run these. */
const ownTargets = /^system\/(deploy|machines)\//;

export function kindOf(name: string): Kind {
  if (/^(system\/linux|external\/apps\/(bucket|kubernetes|release))\//.test(name)) return 'isolated';
  if (/^correctness\/scenarios\/(paxos|kvpaxos|omnipaxos|view|primary-backup)\//.test(name)) return 'lab';
  const hasRealClocks =
    /\.real(\.soak)?$/.test(name) ||
    /^(correctness\/scenarios|system\/processes|page)\//.test(name) ||
    /^external\/(apps|interop|differential|compatibility\/releases)\//.test(name) ||
    name.startsWith('tooling/bench/all-rows');
  return hasRealClocks ? 'real' : 'deterministic';
}

/** The targets of scripts/test-tools.mk that a file needs. Each row that matches counts. */
const tools: readonly (readonly [RegExp, string])[] = [
  [/^system\/linux\//, 'linux-tools'],
  [/^external\/(interop|differential|apps)\//, 'interop-tools'],
  [/^external\/interop\/grpc-server/, 'conformance-tools'],
  [/^external\/differential\/.*\.soak$/, 'older-etcds'],
  [/^external\/apps\//, 'apps'],
  [/^external\/compatibility\/releases\//, 'releases'],
  [/^tooling\/bench\/all-rows/, 'bench-tools'],
];

export const toolsOf = (names: readonly string[]): string[] =>
  tools.filter(([pattern]) => names.some((name) => pattern.test(name))).map(([, target]) => target);

const nameOf = (path: string): string => path.replace(/^test\/|\.test\.ts$/g, '');

/** The pattern may omit `.real` and `.soak`, name a folder, or be the path that a shell completes. */
const matches = (name: string, pattern: string): boolean =>
  name.startsWith(nameOf(pattern).replace(/\/?$/, '/')) ||
  [name, name.replace(/(\.real)?(\.soak)?$/, '')].some((form) => matchesGlob(form, nameOf(pattern)));

/** These folders have long files. They start early, so that short ones fill the end of the run. */
const longFolders = /^(sim|correctness|external|system)\//;

/**
 * Returns the files in the order in which they should start.
 * @param patterns select among all files, in place of the target's own choice
 * @throws Error if a pattern matches no file
 */
export function filesOf(target: Target, patterns: readonly string[]): string[] {
  const listed = readFileSync('test/slow-files.txt', 'utf8').match(/^[a-z]\S*/gm) ?? [];
  const isSlow = (name: string): boolean =>
    name.endsWith('.soak') ||
    listed.some((entry) => (entry.endsWith('/') ? name.startsWith(entry) : name === entry));
  const rankOf = (name: string): number => (isSlow(name) ? 0 : 2) + (longFolders.test(name) ? 0 : 1);
  const names = globSync('test/**/*.test.ts')
    .map(nameOf)
    .filter((name) => !ownTargets.test(name))
    .toSorted()
    .toSorted((one, other) => rankOf(one) - rankOf(other));

  const unmatched = patterns.find((pattern) => !names.some((name) => matches(name, pattern)));
  if (unmatched !== undefined) throw new Error(`TEST=${unmatched} matches no test file`);
  if (patterns.length > 0) return names.filter((name) => patterns.some((pattern) => matches(name, pattern)));
  if (target === 'test-all') return names;
  const targetOf = (name: string): Target =>
    ['deterministic', 'lab'].includes(kindOf(name)) ? 'test' : 'test-real';
  return names.filter((name) => !isSlow(name) && targetOf(name) === target);
}
