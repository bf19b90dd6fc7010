// What an operator may expect of four machines, and seeded sequences of right and wrong actions on them. It knows no process.

import { seededRandom, type Random } from '../../../../src/runtime/random.js';
import type { Product } from '../../../support/etcd-members.js';

export interface Machine {
  readonly index: number;
  /** Its entry in the member list. `pending` was added as a voter: etcd counts it at once, and Synod when all voters and it run. */
  role: 'voter' | 'pending' | 'learner' | undefined;
  /** Whether a process has taken that entry. */
  hasStarted: boolean;
  /** Whether that entry is as old as the cluster. */
  isFounder: boolean;
  /** `removed` belongs to a removed member, and `former` to the cluster before a restore, which may still run there. */
  data: 'own' | 'removed' | 'former' | undefined;
  /** Whether it runs as a member. */
  isRunning: boolean;
}

export type Change = 'add' | 'add-learner' | 'promote' | 'remove';

/** Without `member add`, with the flags of the founding, with the state `new` in place of `existing`, or after `member remove`. */
export type Mistake = 'start-unadded' | 'start-as-founder' | 'start-as-new' | 'start-removed';

export type Action =
  | { readonly kind: 'found' | 'restore' | 'restart'; readonly all: readonly number[] }
  | { readonly kind: 'start' | 'join' | 'stop' | 'wipe'; readonly at: number }
  | { readonly kind: Change; readonly at: number; readonly refusedBy?: 'both' | 'synod' | undefined }
  | { readonly kind: Mistake; readonly at: number };

export const indexesOf = (machines: readonly Machine[]): number[] => machines.map(({ index }) => index);

const mostRun = (voters: readonly Machine[]): boolean =>
  2 * voters.filter(({ isRunning }) => isRunning).length > voters.length;

export class Model {
  readonly machines = [0, 1, 2, 3].map((index): Machine => ({
    index,
    role: undefined,
    hasStarted: false,
    isFounder: false,
    data: undefined,
    isRunning: false,
  }));
  founders: readonly number[] = [];
  isRestored = false;

  get members(): Machine[] {
    return this.machines.filter(({ role }) => role !== undefined);
  }

  get running(): Machine[] {
    return this.machines.filter(({ isRunning }) => isRunning);
  }

  voters(product: Product): Machine[] {
    return this.machines.filter(({ role }) => role === 'voter' || (role === 'pending' && product === 'etcd'));
  }

  hasMajority(product: Product): boolean {
    return mostRun(this.voters(product));
  }

  get bothServe(): boolean {
    return this.hasMajority('synod') && this.hasMajority('etcd');
  }

  get allVotersRun(): boolean {
    return this.voters('synod').every(({ isRunning }) => isRunning);
  }

  apply(action: Action): void {
    if ('refusedBy' in action && action.refusedBy !== undefined) return;
    if ('at' in action) this.#applyAt(this.machines[action.at]!, action.kind);
    else if (action.kind !== 'restart') this.#begin(action.all, action.kind === 'restore');
    for (const machine of this.running)
      if (machine.role === 'pending' && this.allVotersRun) machine.role = 'voter';
  }

  #applyAt(machine: Machine, kind: Action['kind']): void {
    const effects: Partial<Record<Action['kind'], Partial<Machine>>> = {
      add: { role: 'pending' },
      'add-learner': { role: 'learner' },
      promote: { role: 'voter' },
      remove: {
        role: undefined,
        hasStarted: false,
        isFounder: false,
        isRunning: false,
        data: machine.data === 'own' ? 'removed' : machine.data,
      },
      join: { hasStarted: true, isRunning: true, data: 'own' },
      start: { isRunning: true },
      stop: { isRunning: false },
      wipe: { isRunning: false, data: undefined },
    };
    Object.assign(machine, effects[kind]);
  }

  #begin(founders: readonly number[], isRestored: boolean): void {
    this.founders = founders;
    this.isRestored = isRestored;
    for (const machine of this.machines) {
      const isFounder = founders.includes(machine.index);
      machine.role = isFounder ? 'voter' : undefined;
      machine.data = isFounder ? 'own' : machine.data && 'former';
      machine.hasStarted = isFounder;
      machine.isFounder = isFounder;
      machine.isRunning = isFounder;
    }
  }
}

/** The weights favour the next step of a repair and the mistakes in it. A weight of 0 excludes the action. */
type Choice = readonly [weight: number, action: Action];

function changesOf(model: Model, machine: Machine): Choice[] {
  const { index: at, role, isRunning, hasStarted, data } = machine;
  if (!model.bothServe) return [];
  if (role === undefined) {
    const weight = model.members.length < 3 ? 5 : 1;
    return [
      [weight, { kind: 'add', at }],
      // etcd allows one learner.
      [model.members.some((member) => member.role === 'learner') ? 0 : weight, { kind: 'add-learner', at }],
    ];
  }
  const isPromotable = role === 'learner' && isRunning;
  const isHarmful =
    role === 'voter' && isRunning && (!model.allVotersRun || model.voters('synod').length === 1);
  // etcd checks the progress of a member before its role, so its refusal for a stopped voter has another text.
  const promotion: Choice = isPromotable
    ? [12, { kind: 'promote', at, refusedBy: model.allVotersRun ? undefined : 'synod' }]
    : [1, { kind: 'promote', at, refusedBy: role === 'voter' && isRunning ? 'both' : 'synod' }];
  return [
    [1, { kind: 'add', at, refusedBy: 'both' }],
    promotion,
    [
      hasStarted && data === undefined ? 14 : 2,
      { kind: 'remove', at, refusedBy: isHarmful ? 'synod' : undefined },
    ],
  ];
}

function startsOf(model: Model, { index: at, role, hasStarted, isFounder, data }: Machine): Choice[] {
  if (data === 'own') return [[model.bothServe ? 4 : 20, { kind: 'start', at }]];
  if (data === 'removed' && model.bothServe) return [[5, { kind: 'start-removed', at }]];
  if (data !== undefined) return [];
  const choices: Choice[] = [];
  // A lone founder is stopped only by calls. A restored cluster recognizes it only by the entry that it had as a founder.
  const isCalled = model.isRestored ? isFounder : role !== undefined;
  if (model.founders.includes(at) && model.running.length > 0 && (model.founders.length > 1 || isCalled))
    choices.push([20, { kind: 'start-as-founder', at }]);
  if (!model.hasMajority('synod')) return choices;
  if (role === undefined || hasStarted)
    return [...choices, [hasStarted ? 8 : 3, { kind: 'start-unadded', at }]];
  return [...choices, [24, { kind: 'join', at }], [8, { kind: 'start-as-new', at }]];
}

function choicesOf(model: Model, random: Random): Choice[] {
  const ofMachines = model.machines.flatMap((machine): Choice[] => {
    const { index: at, data, isRunning, role } = machine;
    const isInTheWay = data !== 'own' && role !== undefined;
    const isLoneFounder = model.founders.join() === String(at) && model.running.length > 1;
    return [
      ...changesOf(model, machine),
      ...(isRunning ? [] : startsOf(model, machine)),
      [isRunning ? 2 : 0, { kind: 'stop', at }],
      [data === undefined ? 0 : isInTheWay || isLoneFounder ? 16 : 2, { kind: 'wipe', at }],
    ];
  });
  const chosen = random.below(model.machines.length);
  const isAlone = random.below(3) > 0;
  const restored = indexesOf(model.machines).filter((index) => (index === chosen) === isAlone);
  const hasDeadMember = model.members.some(({ hasStarted, isRunning }) => hasStarted && !isRunning);
  return [
    ...ofMachines,
    [model.bothServe ? 2 : 10, { kind: 'restore', all: restored }],
    [!model.bothServe ? 0 : hasDeadMember ? 10 : 1, { kind: 'restart', all: indexesOf(model.running) }],
  ];
}

const growth = (at: number): Action[] => [
  { kind: 'add-learner', at },
  { kind: 'join', at },
  { kind: 'promote', at },
];

/** Begins with three members, as kubeadm creates them for an odd seed, and as kubespray does for an even one. */
export function actionsOf(seed: number, randomCount: number): Action[] {
  const random = seededRandom(seed);
  // The first numbers of consecutive seeds are alike.
  random.hex(32);
  const model = new Model();
  const actions: Action[] =
    seed % 2 === 1
      ? [{ kind: 'found', all: [0] }, ...growth(1), ...growth(2)]
      : [{ kind: 'found', all: [0, 1, 2] }];
  for (const action of actions) model.apply(action);
  for (let count = 0; count < randomCount; count += 1) {
    const recent = actions.slice(-2).map((action) => JSON.stringify(action));
    const lots = choicesOf(model, random)
      .filter(([, action]) => action.kind === 'restore' || !recent.includes(JSON.stringify(action)))
      .flatMap(([weight, action]) => Array.from({ length: weight }, () => action));
    const action = lots[random.below(lots.length)]!;
    model.apply(action);
    actions.push(action);
  }
  return actions;
}
