import type { InitializeHook, LoadHook } from 'node:module';
import { applyEdits, type Edit } from './mutant.js';

/** Module hooks that apply the substitutions of a mutant when modules are loaded. */

/** Data passed to the hooks at registration. */
export interface Substitution {
  readonly root: string;
  readonly edits: readonly Edit[];
}

let substitution: Substitution = { root: '', edits: [] };

export const initialize: InitializeHook<Substitution> = (given) => {
  substitution = given;
};

/** @throws CodeHasChanged, which fails the import */
export const load: LoadHook = async (url, context, nextLoad) => {
  const { root, edits } = substitution;
  const here = edits.filter(({ file }) => `${root}${file}` === url);
  const loaded = await nextLoad(url, context);
  if (here.length === 0) return loaded;
  const source = loaded.source ?? '';
  const text = typeof source === 'string' ? source : Buffer.from(source as Uint8Array).toString();
  return { ...loaded, source: applyEdits(text, here) };
};
