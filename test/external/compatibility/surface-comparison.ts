import { typesOfPrefix, type Declarations, type Signature, type Type } from './surface-declarations.js';

/** Whether a program gives a value to the package, or receives it. */
type Direction = 'given' | 'received';

const opposite = (direction: Direction): Direction => (direction === 'given' ? 'received' : 'given');

/**
 * Lists what a program that was written for the earlier declarations can no longer do, in the names of these declarations. Stricter than
 * the compiler, which accepts an option that is ignored and compares the parameters of methods in both directions. A received string
 * may have new values and a received object new kinds, like an enum of protobuf.
 */
export function brokenDeclarations(earlier: Declarations, today: Declarations): string[] {
  const comparison = new Comparison(earlier, today);
  const entryPoints = [...earlier.keys()].filter((name) => earlier.has(`${typesOfPrefix}${name}`));
  const problems = [
    ...entryPoints.flatMap((shape) => comparison.types({ shape }, { shape }, 'received', shape)),
    ...entryPoints.flatMap((name) => comparison.exportedTypes(`${typesOfPrefix}${name}`)),
  ];
  return [...new Set(problems)].sort();
}

class Comparison {
  /** The problems of each pair of shapes. Those of a pair in progress are empty, which ends a recursion. */
  readonly #compared = new Map<string, readonly string[]>();

  constructor(
    private readonly earlier: Declarations,
    private readonly today: Declarations,
  ) {}

  /** The name of a type does not show its direction, so it must be intact in one of them. The values have tested the other. */
  exportedTypes(name: string): readonly string[] {
    return Object.entries(this.earlier.get(name) ?? {}).flatMap(([key, before]) => {
      const now = this.today.get(name)?.[key];
      if (now === undefined) return [`${name}.${key} is missing`];
      const used = (['given', 'received'] as const).filter((direction) =>
        this.#compared.has(JSON.stringify([before, now, direction])),
      );
      return used.length > 0 ? [] : this.types(before, now, 'received', key);
    });
  }

  types(before: Type, now: Type, direction: Direction, place: string): readonly string[] {
    const [sources, targets] = direction === 'given' ? [before, now] : [now, before];
    const [sourceShapes, targetShapes] =
      direction === 'given' ? [this.earlier, this.today] : [this.today, this.earlier];
    const problems = alternativesOf(sources).flatMap((source) => {
      const tags = tagsOf(source, sourceShapes);
      const tagged = alternativesOf(targets).filter((target) =>
        tagsOf(target, targetShapes).some((tag) => tags.includes(tag)),
      );
      const isNewKind = tags.length > 0 && tagged.length === 0 && tagsOf(targets, targetShapes).length > 0;
      // Comparing it with the closest other kind would report members that it never had.
      if (direction === 'received' && isNewKind && !isText(source)) return [];
      const attempts = (tagged.length > 0 ? tagged : alternativesOf(targets)).flatMap((target) => {
        const problems =
          direction === 'given'
            ? this.#alternatives(source, target, direction, place)
            : this.#alternatives(target, source, direction, place);
        return problems === undefined ? [] : [problems];
      });
      const closest = attempts.sort((one, other) => one.length - other.length)[0];
      if (closest !== undefined) return closest;
      if (direction === 'received' && isText(source) && alternativesOf(targets).some(isText)) return [];
      return [`${place} ${direction === 'given' ? 'no longer takes' : 'can now be'} ${kindOf(source)}`];
    });
    return direction === 'given' ? problems : [...problems, ...this.#lostTags(before, now, place)];
  }

  /** The strings that a program may wait for, and that never occur now. */
  #lostTags(before: Type, now: Type, place: string): readonly string[] {
    // A single string is a tag of the object that contains it.
    if (isText(before) || alternativesOf(now).includes('string')) return [];
    const present = tagsOf(now, this.today);
    return tagsOf(before, this.earlier)
      .filter((tag) => !present.includes(tag))
      .map((tag) => `${place} is no longer ${tag}`);
  }

  /** Returns undefined if the types are of different kinds. */
  #alternatives(before: Type, now: Type, direction: Direction, place: string): readonly string[] | undefined {
    const [source, target] = direction === 'given' ? [before, now] : [now, before];
    if (typeof target === 'string') return accepts(target, source) ? [] : undefined;
    if (typeof before === 'string' || typeof now === 'string') return undefined;
    if ('returns' in before && 'returns' in now) return this.#signatures(before, now, direction, place);
    if ('shape' in before && 'shape' in now) return this.#shapes(before, now, direction);
    if (!('library' in before && 'library' in now)) return undefined;
    if (before.library !== now.library)
      return subtypes.has(`${kindOf(source)} ${kindOf(target)}`) ? [] : undefined;
    return before.of.flatMap((type, index) =>
      this.types(type, now.of[index] ?? 'undefined', direction, place),
    );
  }

  #signatures(before: Signature, now: Signature, direction: Direction, place: string): readonly string[] {
    const [callee, caller] = direction === 'given' ? [before, now] : [now, before];
    return [
      ...(callee.required > caller.required ? [`${place} has ${now.required} required parameters`] : []),
      ...before.parameters.flatMap((type, index) => {
        const parameter = `${place}(parameter ${index + 1})`;
        const present = now.parameters[index];
        return present === undefined
          ? [`${parameter} is missing`]
          : this.types(type, present, opposite(direction), parameter);
      }),
      ...this.types(before.returns, now.returns, direction, `${place}()`),
    ];
  }

  #shapes(before: { shape: string }, now: { shape: string }, direction: Direction): readonly string[] {
    const pair = JSON.stringify([before, now, direction]);
    const known = this.#compared.get(pair);
    if (known !== undefined) return known;
    this.#compared.set(pair, []);
    const earlier = this.earlier.get(before.shape) ?? {};
    const today = this.today.get(now.shape) ?? {};
    const problems = Object.entries(earlier).flatMap(([key, type]) => {
      const name = key.replace(/\?$/, '');
      const present = today[name] ?? today[`${name}?`];
      const place = `${before.shape}.${name}`;
      return present === undefined ? [`${place} is missing`] : this.types(type, present, direction, place);
    });
    const added = Object.keys(today).filter((key) => !key.endsWith('?') && !(key in earlier));
    if (direction === 'given') problems.push(...added.map((key) => `${before.shape}.${key} is now required`));
    this.#compared.set(pair, problems);
    return problems;
  }
}

const subtypes = new Set(['Buffer Uint8Array', 'Array Iterable']);

const alternativesOf = (type: Type): readonly Type[] =>
  typeof type !== 'string' && 'union' in type ? type.union : [type];

const isText = (type: Type): boolean => typeof type === 'string' && type.startsWith('"');

/** The strings that distinguish the alternatives of a type: `"paxos"`, or `kind "decided"` for an object. */
const tagsOf = (type: Type, shapes: Declarations): string[] =>
  alternativesOf(type).flatMap((alternative) => {
    if (typeof alternative === 'string') return isText(alternative) ? [alternative] : [];
    const members = 'shape' in alternative ? Object.entries(shapes.get(alternative.shape) ?? {}) : [];
    return members.flatMap(([key, member]) =>
      typeof member === 'string' && isText(member) ? [`${key} ${member}`] : [],
    );
  });

function accepts(primitive: string, source: Type): boolean {
  if (primitive === source || primitive === 'unknown' || primitive === 'void' || source === 'never')
    return true;
  if (primitive === 'number') return typeof source === 'string' && /^-?\d/.test(source);
  return primitive === 'string' && isText(source);
}

function kindOf(type: Type): string {
  if (typeof type === 'string') return type;
  if ('library' in type) return type.library;
  return 'returns' in type ? 'a function' : 'an object';
}
