import type { FlowControl } from '../grpc-server/call.js';

/** Pauses the requests of a stream while its client has not taken the responses to too many earlier ones. */
export class RequestThrottle {
  #open = 0;
  #isPaused = false;

  constructor(
    private readonly flow: FlowControl | undefined,
    private readonly limitRequests: number,
  ) {}

  /** Responses that wait for a connection count against its limit, which several streams share. */
  #limit(): number {
    return this.flow?.isBackedUp === true ? this.limitRequests / 4 : this.limitRequests;
  }

  /** Counts a request. The returned function must be called once, when the client has taken its response. */
  begin(): () => void {
    this.#open += 1;
    if (this.#open >= this.#limit()) {
      this.#isPaused = true;
      this.flow?.pause();
    }
    return this.#end;
  }

  readonly #end = (): void => {
    this.#open -= 1;
    if (!this.#isPaused || this.#open > this.#limit() / 2) return;
    this.#isPaused = false;
    this.flow?.resume();
  };
}
