import { Worker } from 'node:worker_threads';
import type { History } from '../../check/history/history.js';
import type { CheckLimits, ExhaustedLimit } from '../../check/linearizable/budget.js';
import { checkLinearizable } from '../../check/linearizable/linearizable.js';
import { explainViolation } from '../../check/report/explanation.js';
import { renderPicture } from '../../check/report/picture.js';
import { violationDocument } from '../../diagram/document.js';
import { isSystemError } from '../format.js';

/** The result of a check, in a form that can be sent between threads. */
export type CheckVerdict =
  | { readonly kind: 'linearizable'; readonly steps: number }
  | {
      readonly kind: 'violated';
      readonly key: string;
      /** A few sentences. */
      readonly explanation: string;
      /** A page of HTML. */
      readonly picture: string;
      readonly steps: number;
    }
  | {
      readonly kind: 'unknown';
      readonly limit: ExhaustedLimit | 'interrupted';
      /** The key at which the check ended, if known. */
      readonly key: string | undefined;
      /** The number of keys found linearizable. */
      readonly keysJudged: number;
      readonly steps: number;
    };

/** @throws HistoryError */
export function checkHistory(history: History, limits: CheckLimits): CheckVerdict {
  const verdict = checkLinearizable(history, limits);
  const { steps } = verdict;
  switch (verdict.kind) {
    case 'linearizable':
      return { kind: 'linearizable', steps };
    case 'violated': {
      const { violation } = verdict;
      const picture = violationDocument(renderPicture(history, violation, { command: 'synod check' }));
      return {
        kind: 'violated',
        key: violation.key,
        explanation: explainViolation(violation),
        picture,
        steps,
      };
    }
    case 'unknown': {
      const { exhausted, key, progress } = verdict;
      return { kind: 'unknown', limit: exhausted, key, keysJudged: progress.keysChecked, steps };
    }
  }
}

export interface CheckRequest {
  readonly history: History;
  readonly limitMs: number;
}

export const checkTimeLimitMs = 120_000;
/** Limit of the thread. The checker has its own, lower memory limit. */
const heapLimitMiB = 4096;

const noVerdict = (limit: 'memory' | 'interrupted'): CheckVerdict => ({
  kind: 'unknown',
  limit,
  key: undefined,
  keysJudged: 0,
  steps: 0,
});

/**
 * Checks a history in a worker thread, so that the main thread handles Ctrl-C meanwhile.
 * @param interrupted ends the check without a verdict
 * @throws Error if the checker fails
 */
export async function checkInThread(
  history: History,
  interrupted: AbortSignal | undefined,
): Promise<CheckVerdict> {
  const worker = new Worker(new URL('./checker-worker.js', import.meta.url), {
    resourceLimits: { maxOldGenerationSizeMb: heapLimitMiB },
  });
  const request: CheckRequest = { history, limitMs: checkTimeLimitMs };
  try {
    return await new Promise<CheckVerdict>((resolve, reject) => {
      const interrupt = () => resolve(noVerdict('interrupted'));
      if (interrupted?.aborted) interrupt();
      interrupted?.addEventListener('abort', interrupt, { once: true });
      worker.once('message', (verdict: CheckVerdict) => resolve(verdict));
      worker.once('error', (error: Error) => {
        if (isSystemError(error, 'ERR_WORKER_OUT_OF_MEMORY')) resolve(noVerdict('memory'));
        else reject(error);
      });
      worker.once('exit', (code) =>
        reject(new Error(`the checker exited with code ${code} before reaching a verdict`)),
      );
      worker.postMessage(request);
    });
  } finally {
    await worker.terminate();
  }
}
