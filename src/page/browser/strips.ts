import type { LogEnds, MemberView } from '../protocol.js';
import { counted, number } from './format.js';
import { prefersStill, type Theme } from './theme.js';

export interface Scene {
  readonly members: readonly MemberView[];
  readonly theme: Theme;
  readonly markedSlot: number | undefined;
}

/** The slots that all strips show. */
interface Camera {
  readonly first: number;
  readonly span: number;
}

const cellPixels = 8.5;
/** A replica that is further behind is outside the picture. */
const spanLimit = 20_000;

/** Approaches a target with a time constant, and reaches it. */
function approach(value: number, target: number, elapsedMs: number, lagMs: number): number {
  const distance = Math.abs(target - value);
  const step = (distance + 1) * (1 - Math.exp(-elapsedMs / lagMs));
  return step >= distance || prefersStill.matches ? target : value + Math.sign(target - value) * step;
}

function cleared(canvas: HTMLCanvasElement | null, { font }: Theme) {
  const pen = canvas?.getContext('2d');
  if (!canvas || !pen || canvas.clientWidth === 0) return undefined;
  const { clientWidth: width, clientHeight: height } = canvas;
  canvas.width = Math.round(width * devicePixelRatio);
  canvas.height = Math.round(height * devicePixelRatio);
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.font = font;
  return { pen, width, height };
}

type Surface = NonNullable<ReturnType<typeof cleared>>;

function drawStrip(
  { pen, width, height }: Surface,
  log: LogEnds,
  { first, span }: Camera,
  { theme, markedSlot }: Scene,
): void {
  const cell = width / span;
  const gap = cell > 8 ? 2 : cell > 3 ? 1 : 0;
  const x = (slot: number) => (slot - first) * cell;
  const band = (from: number, to: number, share: number, colour: string, thickness = height * share) => {
    const [start, end, top] = [Math.floor(Math.max(from, first)), Math.floor(to), height * (1 - share)];
    pen.fillStyle = colour;
    if (gap === 0) pen.fillRect(x(start), top, Math.max(0, end - start) * cell, thickness);
    else for (let slot = start; slot < end; slot += 1) pen.fillRect(x(slot), top, cell - gap, thickness);
  };
  pen.fillStyle = theme.line;
  pen.fillRect(0, height - 1, width, 1);
  band(0, Math.min(log.compacted, log.applied), 0.14, theme.faint);
  band(log.compacted, log.applied, 1, theme.agree);
  band(log.applied, log.decided, 1, theme.soft);
  band(log.applied, log.decided, 1, theme.agree, 2);
  band(log.decided, log.accepted, 0.45, theme.soft);
  band(log.decided, log.accepted, 0.45, theme.agree, 2);
  pen.fillStyle = theme.ink;
  if (markedSlot !== undefined && markedSlot + 1 <= log.applied)
    pen.fillRect(x(markedSlot), 0, Math.max(3, cell - gap), height);
  if (log.accepted < first)
    pen.fillText(`‹ ${counted(first - log.accepted, 'slot')} further back`, 4, height / 2 + 4);
}

function drawAxis({ pen, width, height }: Surface, { first, span }: Camera, theme: Theme): void {
  const least = (92 * span) / width;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
  pen.fillStyle = theme.muted;
  for (let slot = Math.ceil(first / step) * step; slot < first + span; slot += step) {
    const x = Math.round(((slot - first) * width) / span);
    if (x + 4 + pen.measureText(number(slot)).width > width) return;
    pen.fillText(number(slot), x + 4, height - 6);
    pen.fillRect(x, height - 16, 1, 16);
  }
}

/**
 * Draws the logs. A slot passes through its states in milliseconds, so each state follows its reported value with another delay.
 * Nothing is drawn ahead of a report.
 */
export class Strips {
  #shown = new Map<number, LogEnds>();
  #span: number | undefined;
  #drawnAtMs = 0;
  #request = 0;

  /** @param root contains the canvases */
  show(root: HTMLElement, scene: Scene): void {
    cancelAnimationFrame(this.#request);
    this.#request = requestAnimationFrame((nowMs) => {
      const before = JSON.stringify([this.#span, ...this.#shown]);
      this.#draw(root, scene, Math.min(100, nowMs - this.#drawnAtMs));
      this.#drawnAtMs = nowMs;
      if (JSON.stringify([this.#span, ...this.#shown]) !== before) this.show(root, scene);
    });
  }

  #draw(root: HTMLElement, scene: Scene, elapsedMs: number): void {
    const axis = cleared(root.querySelector<HTMLCanvasElement>('.axis canvas'), scene.theme);
    this.#shown = new Map(
      scene.members.flatMap(({ id, log }) => (log ? [[id, this.#advance(id, log, elapsedMs)]] : [])),
    );
    if (axis === undefined || this.#shown.size === 0) return;
    const logs = [...this.#shown.values()];
    const head = Math.max(...logs.map(({ accepted }) => accepted));
    const lags = logs.map(({ applied }) => head - applied);
    const wanted = Math.min(
      spanLimit,
      Math.max(axis.width / cellPixels, 1.2 * Math.max(...lags) + 8, 6 * Math.min(...lags)),
    );
    const span = approach(this.#span ?? wanted, wanted, elapsedMs, 600);
    this.#span = span;
    const camera = { span, first: Math.max(0, head - 0.98 * span) };
    drawAxis(axis, camera, scene.theme);
    for (const { id, health } of scene.members) {
      const surface = cleared(
        root.querySelector<HTMLCanvasElement>(`canvas[data-replica="${id}"]`),
        scene.theme,
      );
      const log = this.#shown.get(id);
      if (surface === undefined || log === undefined) continue;
      surface.pen.globalAlpha = health === 'down' ? 0.45 : 1;
      drawStrip(surface, log, camera, scene);
    }
  }

  #advance(id: number, reported: LogEnds, elapsedMs: number): LogEnds {
    const shown = this.#shown.get(id) ?? reported;
    const follow = (part: keyof LogEnds, lagMs: number) =>
      Math.min(reported[part], approach(shown[part], reported[part], elapsedMs, lagMs));
    return {
      accepted: follow('accepted', 200),
      decided: follow('decided', 380),
      applied: follow('applied', 560),
      compacted: follow('compacted', 4000),
    };
  }
}
