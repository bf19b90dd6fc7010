import { eventually } from './wait-until.js';

/** A running call whose state the test can read. */
export class PendingCall<Value> {
  isSettled = false;

  constructor(private readonly call: Promise<Value>) {
    const settle = () => (this.isSettled = true);
    call.then(settle, settle);
  }

  /** @throws Error if the call hangs, or the error of the call */
  async result(name: string): Promise<Value> {
    await eventually(`${name} returns`, () => this.isSettled);
    return this.call;
  }
}
