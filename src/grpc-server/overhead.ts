import { ConnectionError, errorCode } from './frames.js';

/** Frames that one message excuses. Clients answer DATA with WINDOW_UPDATE for stream and connection, and measure by PING. */
const framesPerMessage = 4;

/** Frames for which a reset counts: more than the one message that a client can send just to start the call. */
const framesPerReset = 2 * framesPerMessage;

/**
 * Counts the frames of a client that cost work without progress of a call, for example PING, SETTINGS and RST_STREAM. Progress
 * compensates for them. A client that exceeds the limit within a second loses its connection.
 */
export class Overhead {
  private frames = 0;
  private sinceMs = performance.now();
  private resets = 0;
  private resetsSinceMs = this.sinceMs;
  private mostOpenCalls = 0;

  constructor(private readonly limitPerSecond: number) {}

  /**
   * A client can start calls without limit if it resets them at once. It may cancel all of its open calls once a second, though.
   * @throws ConnectionError
   */
  addReset(openCalls: number): void {
    const nowMs = performance.now();
    if (nowMs - this.resetsSinceMs >= 1000)
      [this.resetsSinceMs, this.resets, this.mostOpenCalls] = [nowMs, 0, 0];
    this.mostOpenCalls = Math.max(this.mostOpenCalls, openCalls);
    this.resets += 1;
    if (this.resets > this.mostOpenCalls) this.add(framesPerReset);
    // The frame was already counted like any other.
    else this.frames = Math.max(0, this.frames - 1);
  }

  /** @throws ConnectionError */
  add(frames = 1): void {
    this.frames += frames;
    if (this.frames <= this.limitPerSecond) return;
    const nowMs = performance.now();
    if (nowMs - this.sinceMs < 1000)
      throw new ConnectionError(errorCode.enhanceYourCalm, 'too many frames without progress');
    this.sinceMs = nowMs;
    this.frames = 0;
  }

  /** A message was received or sent. */
  progress(): void {
    if (this.frames > 0) this.frames = Math.max(0, this.frames - framesPerMessage);
  }
}
