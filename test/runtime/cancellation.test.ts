import { expect } from 'chai';
import * as fc from 'fast-check';
import { Cancellation, type CancelSignal } from '../../src/runtime/cancellation.js';

type Step = { readonly kind: 'add' | 'remove'; readonly listener: number } | { readonly kind: 'abort' };

const listenerCount = 5;
const steps = fc.array(
  fc.oneof(
    fc.record({
      kind: fc.constantFrom('add' as const, 'remove' as const),
      listener: fc.nat(listenerCount - 1),
    }),
    fc.record({ kind: fc.constant('abort' as const) }),
  ),
);

/** Returns which listeners were called, in order. Listener 0 removes listener 1. */
function calls(signal: CancelSignal, abort: () => void, run: readonly Step[]): readonly string[] {
  const called: string[] = [];
  const listeners = Array.from({ length: listenerCount }, (_, index) => () => {
    called.push(`${index} ${signal.aborted}`);
    if (index === 0) signal.removeEventListener('abort', listeners[1]!);
  });
  for (const step of run) {
    if (step.kind === 'abort') abort();
    else if (step.kind === 'add') signal.addEventListener('abort', listeners[step.listener]!);
    else signal.removeEventListener('abort', listeners[step.listener]!);
  }
  return called;
}

describe('Cancellation', () => {
  it('calls the same listeners as an AbortSignal, in the same order', async () => {
    await fc.assert(
      fc.property(steps, (run) => {
        const cancellation = new Cancellation();
        const reference = new AbortController();
        const called = calls(cancellation, () => cancellation.abort(), run);
        expect(called).to.deep.equal(calls(reference.signal, () => reference.abort(), run));
        expect(cancellation.aborted).to.equal(reference.signal.aborted);
      }),
    );
  });
});
