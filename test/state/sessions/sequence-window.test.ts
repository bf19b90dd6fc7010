import { expect } from 'chai';
import * as fc from 'fast-check';
import { SequenceWindow } from '../../../src/state/sessions/client-session.js';
import { rejection } from '../../support/rejection.js';

/** A naive reference implementation. */
class ReferenceWindow {
  last = 0;
  readonly settled = new Set<number>();

  constructor(private readonly size: number) {}

  get acknowledgedThrough(): number {
    let through = 0;
    while (this.settled.has(through + 1)) through += 1;
    return through;
  }

  take(): number | undefined {
    if (this.last - this.acknowledgedThrough >= this.size) return undefined;
    this.last += 1;
    return this.last;
  }
}

describe('SequenceWindow', () => {
  it('issues 1, 2, 3 and acknowledges everything below the lowest open sequence', () => {
    const window = new SequenceWindow(10);
    expect(window.acknowledgedThrough).to.equal(0);
    expect([window.take(), window.take(), window.take()]).to.deep.equal([1, 2, 3]);
    window.settle(2);
    expect(window.acknowledgedThrough).to.equal(0);
    window.settle(1);
    expect(window.acknowledgedThrough).to.equal(2);
    window.settle(3);
    expect(window.acknowledgedThrough).to.equal(3);
  });

  it('is full while the lowest open sequence is a whole window below the next', () => {
    const window = new SequenceWindow(2);
    expect([window.take(), window.take(), window.take()]).to.deep.equal([1, 2, undefined]);
    window.settle(2);
    expect(window.take()).to.equal(undefined);
    window.settle(1);
    expect([window.take(), window.take(), window.take()]).to.deep.equal([3, 4, undefined]);
  });

  it('gives waiting callers the next sequences in order, and skips cancelled ones', async () => {
    const window = new SequenceWindow(2);
    const { signal } = new AbortController();
    const cancelled = () => new Error('cancelled');
    expect(await window.wait(signal, cancelled), 'not full').to.equal(1);
    window.take();
    const impatient = new AbortController();
    const first = window.wait(impatient.signal, cancelled);
    const others = [window.wait(signal, cancelled), window.wait(signal, cancelled)];
    impatient.abort();
    await rejection(first, Error);
    window.settle(1);
    expect(window.take(), 'taken by a waiting caller').to.equal(undefined);
    expect(await others[0]).to.equal(3);
    window.settle(2);
    expect(await others[1]).to.equal(4);
    await rejection(window.wait(impatient.signal, cancelled), Error);
    window.settle(3);
    expect(window.take()).to.equal(5);
  });

  it('agrees with the reference for random events', async () => {
    const events = fc.array(fc.option(fc.nat({ max: 30 }), { nil: undefined }), { maxLength: 80 });
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 6 }), events, (size, steps) => {
        const window = new SequenceWindow(size);
        const reference = new ReferenceWindow(size);
        for (const settled of steps) {
          if (settled === undefined) {
            expect(window.take()).to.equal(reference.take());
          } else if (settled >= 1 && settled <= reference.last) {
            window.settle(settled);
            reference.settled.add(settled);
          }
          expect(window.acknowledgedThrough).to.equal(reference.acknowledgedThrough);
        }
      }),
    );
  });
});
