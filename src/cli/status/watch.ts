import { realClock } from '../../nodejs/clock.js';
import { checkInterruption } from '../../runtime/errors.js';
import { clip } from '../layout.js';
import { printJson, waitForReader, type Terminal } from '../terminal.js';

/** The status at one moment. */
export interface Frame {
  readonly json: object;
  readonly lines: readonly string[];
  /** Differs from that of the frame before if something has happened. */
  readonly situation: string;
}

const control = {
  enterScreen: '\u001b[?1049h',
  leaveScreen: '\u001b[?1049l',
  home: '\u001b[H',
  clearLine: '\u001b[2K',
  clearBelow: '\u001b[J',
};

/** Prints frames until Ctrl-C: each as JSON, in place on a terminal, and otherwise when the situation changes. */
export async function watchStatus(
  next: () => Promise<Frame>,
  json: boolean,
  terminal: Terminal,
  {
    intervalMs = 1000,
    count = Infinity,
  }: { readonly intervalMs?: number; readonly count?: number | undefined } = {},
): Promise<void> {
  const { interrupted } = terminal;
  if (count === Infinity) terminal.runsUntilStopped?.();
  const usesScreen = !json && terminal.screen !== undefined;
  let last: Frame | undefined;
  if (usesScreen) terminal.out(control.enterScreen);
  try {
    for (let printed = 0; printed < count; printed += 1) {
      checkInterruption(interrupted);
      const frame = await next();
      checkInterruption(interrupted);
      if (json) printJson(terminal, frame.json);
      else if (terminal.screen !== undefined) terminal.out(screenText(frame, terminal.screen));
      else if (frame.situation !== last?.situation)
        terminal.out(`${new Date().toISOString()}\n${frame.lines.join('\n')}\n\n`);
      last = frame;
      if (!(await waitForReader(terminal, 0))) return;
      await realClock.sleep(intervalMs, interrupted);
    }
  } catch (error) {
    if (count < Infinity || !interrupted.aborted) throw error;
  } finally {
    if (usesScreen)
      terminal.out(control.leaveScreen + (last === undefined ? '' : `${last.lines.join('\n')}\n`));
  }
}

/** Fits into the screen, which would scroll otherwise. */
function screenText({ lines }: Frame, { columns, rows }: NonNullable<Terminal['screen']>): string {
  const footer = `${new Date().toTimeString().slice(0, 8)}  press Ctrl-C to stop`;
  const shown = [...[...lines, ''].slice(0, rows - 1), footer];
  return (
    control.home +
    shown.map((line) => control.clearLine + clip(line, columns)).join('\n') +
    control.clearBelow
  );
}
