import type { MethodContext } from './context.js';

/**
 * Leaves a wait out of the duration that the metrics report for a call. It is for waits that a healthy cluster has too, such as that for a
 * lock, because alerts take a long call as a sign of trouble. The waits of one call must not overlap.
 */
export async function untimed<Value>(
  { beginWait }: Pick<MethodContext, 'beginWait'>,
  wait: () => Promise<Value>,
): Promise<Value> {
  const endWait = beginWait?.();
  try {
    return await wait();
  } finally {
    endWait?.();
  }
}
