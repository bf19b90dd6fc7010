import { registerHooks } from 'node:module';
import { applyEdits, type Edit } from './mutant.js';

/** Applies the edits of a mutant to the modules below `root` as they are loaded. An import fails with CodeHasChanged if an edit does not fit. */
export function substitute(root: string, edits: readonly Edit[]): void {
  registerHooks({
    load(url, context, nextLoad) {
      const here = edits.filter(({ file }) => `${root}${file}` === url);
      const loaded = nextLoad(url, context);
      if (here.length === 0) return loaded;
      const source = loaded.source ?? '';
      const text = typeof source === 'string' ? source : Buffer.from(source as Uint8Array).toString();
      return { ...loaded, source: applyEdits(text, here) };
    },
  });
}
