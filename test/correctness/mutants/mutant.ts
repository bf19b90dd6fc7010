import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import type { groupScenarios } from '../../sim/group-scenarios.js';
import type { memberScenarios } from '../../sim/member-scenarios.js';

/** A text substitution in a compiled file below `build/src`. */
export interface Edit {
  /** For instance `engines/paxos/acceptor.js`. */
  readonly file: string;
  /** Must occur exactly once. Any white space matches any other. */
  readonly find: string;
  readonly replace: string;
}

/** A realistic bug, injected into the compiled code of a single process. Simulation must detect it. */
export interface Mutant {
  /** Unique name in words and dashes. */
  readonly name: string;
  /** The invariant it violates: one of R1 to R24, or a property from the engine's paper, in one sentence. */
  readonly rule: string;
  /** Engine to simulate. */
  readonly engine: AnyEngineName;
  /** Replicas to simulate, if the bug hardly ever shows with three. */
  readonly replicas?: number;
  readonly groups?: number;
  /** Whether backups and restores are simulated. */
  readonly archive?: boolean;
  /** Whether impossible messages are sent in the name of the replicas. */
  readonly hasImpostor?: boolean;
  /** Whether the voters change in every seed; by default in none. */
  readonly changesMembers?: boolean;
  /** Whether Auth is enabled during every seed; by default in none. */
  readonly enablesAuth?: boolean;
  /** Whether prefixes get quotas in every seed; by default in none. */
  readonly setsQuotas?: boolean;
  /** Whether the replicas keep trails in every seed; by default in none. */
  readonly hasTrails?: boolean;
  /** Runs in place of random faults. */
  readonly scenario?: keyof typeof memberScenarios | keyof typeof groupScenarios | 'seats';
  /** A test file that runs in place of the simulation, for instance `state/sessions/sessions`. */
  readonly detectedBy?: string;
  /** Further changes that are correct but make the bug visible more often. */
  readonly setting?: readonly Edit[];
  readonly edits: readonly Edit[];
}

/** A setting in which many messages are late and clerks retry early, so that the log has many copies of writes. */
export const frequentCopies: readonly Edit[] = [
  { file: 'sim/plan.js', find: 'random.below(3) === 0 ? 0.02 : 0', replace: '0.2' },
  {
    file: 'sim/clusters/voting-cluster.js',
    find: 'attemptTimeoutMs = 1000',
    replace: 'attemptTimeoutMs = 100',
  },
];

/** A setting in which a rare fault is about every fourth one. */
export const frequentFault = (kind: 'damage' | 'full-disk' | 'restore'): Edit => ({
  file: 'sim/faults/schedule.js',
  find: '...sessionFaults,',
  replace: `...sessionFaults, {
    weight: 12,
    durationMs: [300, 3000],
    draw: (random) => ({ kind: '${kind}', victim: victim(random) }),
  },`,
});

/** A setting in which most clusters are upgraded, and all of these pass the closed phase. */
export const frequentUpgrades: readonly Edit[] = [
  {
    file: 'sim/faults/schedule.js',
    find: "1.5, durationMs: [10, 5000], draw: () => ({ kind: 'upgrade'",
    replace: "15, durationMs: [10, 5000], draw: () => ({ kind: 'upgrade'",
  },
  {
    file: 'sim/plan.js',
    find: 'random.below(2) === 0) return { faults, earlierStateVersion',
    replace: 'false) return { faults, earlierStateVersion',
  },
];

/** As `frequentUpgrades`, and all of these from one state version. */
export const upgradesFrom = (stateVersion: number): readonly Edit[] => [
  ...frequentUpgrades,
  {
    file: 'sim/plan.js',
    find: 'stateVersions.minimum + random.below(oldestServedVersion - stateVersions.minimum)',
    replace: `${stateVersion}`,
  },
];

/** All substitutions of a mutant. */
export const allEditsOf = ({ setting = [], edits }: Mutant): readonly Edit[] => [...setting, ...edits];

/** The text to substitute no longer occurs exactly once. */
export class CodeHasChanged extends Error {
  constructor({ file, find }: Edit, count: number) {
    super(
      `the code has changed; update the mutant. ${file} contains the text ${count} times, but it must occur once: ${find}`,
    );
    this.name = 'CodeHasChanged';
  }
}

/** Returns the position of an edit. @throws CodeHasChanged unless the text occurs exactly once */
export function placeOf(source: string, edit: Edit): { readonly start: number; readonly end: number } {
  const words = edit.find.split(/\s+/).map((word) => word.replace(/[^\w]/g, '\\$&'));
  const matches = edit.find === '' ? [] : [...source.matchAll(new RegExp(words.join('\\s+'), 'g'))];
  const [match] = matches;
  if (match === undefined || matches.length > 1) throw new CodeHasChanged(edit, matches.length);
  return { start: match.index, end: match.index + match[0].length };
}

/** Applies the edits in order. @throws CodeHasChanged */
export function applyEdits(source: string, edits: readonly Edit[]): string {
  return edits.reduce((text, edit) => {
    const { start, end } = placeOf(text, edit);
    return text.slice(0, start) + edit.replace + text.slice(end);
  }, source);
}
