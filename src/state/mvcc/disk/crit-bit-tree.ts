/**
 * Orders keys that are too long to keep in memory. The tree has a short id for each key, and the positions of the bits at which keys
 * differ. A search follows these bits to the most similar key, and reads only that one.
 */

import { commonPrefixLength } from '../key-range.js';

interface Branch {
  /** The first bit in which the keys below differ. Those that have it are on the right. */
  readonly position: number;
  left: Subtree;
  right: Subtree;
}

/** A leaf is the id of a key. Only the root stays undefined between two calls. */
type Subtree = Branch | string | undefined;

/** A set bit precedes each byte, so that a key sorts before those that continue it. */
const symbolAt = (key: string, offset: number): number =>
  offset < key.length ? 0x100 | key.charCodeAt(offset) : 0;

/** Each symbol takes 16 positions. */
const hasBit = (key: string, position: number): boolean =>
  (symbolAt(key, position >>> 4) & (0x8000 >>> (position & 15))) !== 0;

/** Returns Infinity for equal keys. */
function firstDifference(one: string, other: string): number {
  const offset = commonPrefixLength(one, other);
  const bits = symbolAt(one, offset) ^ symbolAt(other, offset);
  return bits === 0 ? Infinity : 16 * offset + Math.clz32(bits << 16);
}

const childFor = (key: string, branch: Branch): Subtree =>
  hasBit(key, branch.position) ? branch.right : branch.left;

/** The tree can be as deep as it has keys, so no method is recursive. */
export class CritBitTree {
  #root: Subtree;

  constructor(private readonly keyOf: (id: string) => string) {}

  get isEmpty(): boolean {
    return this.#root === undefined;
  }

  /** Does nothing if the tree has the key. */
  add(id: string, key: string): void {
    const { path, subtree, position } = this.#search(key);
    this.#root ??= id;
    if (position === Infinity) return;
    const branch = hasBit(key, position)
      ? { position, left: subtree, right: id }
      : { position, left: id, right: subtree };
    const parent = path.at(-1);
    if (parent === undefined) this.#root = branch;
    else if (hasBit(key, parent.position)) parent.right = branch;
    else parent.left = branch;
  }

  /** Visits the whole tree, because the keys can no longer be read. */
  remove(ids: ReadonlySet<string>): void {
    const restOf = (tree: Subtree): Subtree => {
      if (typeof tree === 'string') return ids.has(tree) ? undefined : tree;
      return tree?.left !== undefined && tree.right !== undefined ? tree : (tree?.left ?? tree?.right);
    };
    const branches = ids.size > 0 && typeof this.#root === 'object' ? [this.#root] : [];
    for (const { left, right } of branches) {
      if (typeof left === 'object') branches.push(left);
      if (typeof right === 'object') branches.push(right);
    }
    for (const branch of branches.reverse()) {
      branch.left = restOf(branch.left);
      branch.right = restOf(branch.right);
    }
    this.#root = restOf(this.#root);
  }

  /** The ids of the keys from `first` on, in the order of the keys. The tree must not change meanwhile. */
  *idsFrom(first: string): Generator<string> {
    const { path, subtree, position } = this.#search(first);
    const stack = path.filter((branch) => !hasBit(first, branch.position)).map(({ right }) => right);
    if (position === Infinity || !hasBit(first, position)) stack.push(subtree);
    for (let tree = stack.pop(); tree !== undefined; tree = stack.pop()) {
      if (typeof tree === 'string') yield tree;
      else stack.push(tree.right, tree.left);
    }
  }

  /** Finds the subtree beside which a key belongs, the branches above it, and the bit that separates the key from it. */
  #search(key: string): { path: Branch[]; subtree: Subtree; position: number } {
    const path: Branch[] = [];
    let subtree = this.#root;
    for (; typeof subtree === 'object'; subtree = childFor(key, subtree)) path.push(subtree);
    const position = subtree === undefined ? Infinity : firstDifference(key, this.keyOf(subtree));
    while ((path.at(-1)?.position ?? -1) > position) subtree = path.pop();
    return { path, subtree, position };
  }
}
