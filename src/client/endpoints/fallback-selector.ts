import type { EndpointSelector } from './endpoint-selector.js';

/** @param fallback called after each failed attempt. If it returns a selector, that chooses the replica for the next one */
export const withFallback = (
  usual: EndpointSelector,
  fallback: () => EndpointSelector | undefined,
): EndpointSelector => ({
  failures: usual.failures,
  close: () => usual.close(),
  startCall() {
    let selector = usual;
    let cursor = usual.startCall();
    return {
      connection: () => cursor.connection(),
      onAnswer: (leader) => cursor.onAnswer(leader),
      onFailure(failure) {
        const waitMs = cursor.onFailure(failure);
        const next = fallback() ?? usual;
        if (next !== selector) [selector, cursor] = [next, next.startCall()];
        return waitMs;
      },
    };
  },
});
