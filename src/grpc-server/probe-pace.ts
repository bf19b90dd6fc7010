import type { FrameWriter } from './frame-writer.js';
import { frameFlag, frameType } from './frames.js';

/** The payload of the pings with which gRPC for Go sizes its flow control window. Its keepalive pings differ. */
export const windowProbe = Buffer.from([2, 4, 16, 16, 9, 14, 7, 7]);

const delayMs = 100;
/** Half of the smallest window. With less data, a probe cannot enlarge the window. */
const bulkBytes = 32_768;

/**
 * Go clients send a probe after every response, unless one is unacknowledged. Prompt acknowledgements would double the packets
 * of a short call, so they are delayed while the responses are too short for the window to matter.
 */
export class ProbePace {
  #timer: NodeJS.Timeout | undefined;
  #acknowledgedAtBytes = 0;

  constructor(private readonly writer: Pick<FrameWriter, 'frame' | 'writtenBytes'>) {}

  /** Returns whether this ping will be acknowledged here. */
  takes(payload: Buffer): boolean {
    if (this.#timer !== undefined || !payload.equals(windowProbe)) return false;
    this.#timer = setTimeout(this.#acknowledge, delayMs).unref();
    return true;
  }

  /** To be called when frames have arrived, as they do while a client receives much data. */
  check(): void {
    if (this.#timer !== undefined && this.writer.writtenBytes - this.#acknowledgedAtBytes >= bulkBytes)
      this.#acknowledge();
  }

  readonly #acknowledge = (): void => {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#acknowledgedAtBytes = this.writer.writtenBytes;
    this.writer.frame(frameType.ping, frameFlag.ack, 0, windowProbe);
  };
}
