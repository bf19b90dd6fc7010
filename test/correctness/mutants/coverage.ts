import { readFileSync } from 'node:fs';
import { Session, type Profiler } from 'node:inspector/promises';
import { applyEdits, placeOf, type Edit } from './mutant.js';

/** Detects whether the mutated code was executed. */
export class Coverage {
  readonly #root: string;
  readonly #session = new Session();

  constructor(root: string) {
    this.#root = root;
  }

  /** Must be called before the code is loaded. */
  async start(): Promise<void> {
    this.#session.connect();
    await this.#session.post('Profiler.enable');
    await this.#session.post('Profiler.startPreciseCoverage', { callCount: false, detailed: true });
  }

  async stop(): Promise<void> {
    await this.#session.post('Profiler.stopPreciseCoverage');
  }

  /** Returns the edits whose code has not been executed since the last call. */
  async unexecuted(edits: readonly Edit[]): Promise<readonly Edit[]> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage');
    return edits.filter((edit) => {
      const url = `${this.#root}${edit.file}`;
      const functions = result.filter((script) => script.url === url).flatMap((script) => script.functions);
      return !wasExecuted(functions, this.#positionIn(url, edit, edits));
    });
  }

  /** Position of the first changed character in the loaded code. */
  #positionIn(url: string, edit: Edit, edits: readonly Edit[]): number {
    const here = edits.filter(({ file }) => file === edit.file);
    const before = here.slice(0, here.indexOf(edit));
    const text = applyEdits(readFileSync(new URL(url), 'utf8'), before);
    let same = 0;
    while (same < edit.find.length && edit.find[same] === edit.replace[same]) same += 1;
    return placeOf(text, edit).start + same;
  }
}

/** Whether the innermost block around `offset` was executed. */
function wasExecuted(functions: readonly Profiler.FunctionCoverage[], offset: number): boolean {
  const around = functions
    .flatMap(({ ranges }) => ranges)
    .filter(({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset);
  const innermost = around.sort(
    (one, other) => one.endOffset - one.startOffset - (other.endOffset - other.startOffset),
  )[0];
  return (innermost?.count ?? 0) > 0;
}
