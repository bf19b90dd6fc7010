import { printable } from '../runtime/printable.js';
import { clip, lineWidth } from './layout.js';

const clearLine = '\r\u001b[2K';

/** A line that is replaced in place. It never reaches the last column: a wrapped line would scroll with each update. */
export class ProgressLine {
  #isShown = false;

  constructor(
    private readonly stream: {
      readonly isTTY: boolean;
      readonly columns: number;
      write(text: string): unknown;
    },
  ) {}

  /** An empty text removes the line. */
  show(text: string): void {
    const { stream } = this;
    if (!stream.isTTY || (text === '' && !this.#isShown)) return;
    this.#isShown = text !== '';
    stream.write(clearLine + clip(printable(text), (stream.columns || lineWidth) - 1));
  }
}
