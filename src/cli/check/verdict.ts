import type { History } from '../../check/history/history.js';
import type { CheckLimits, ExhaustedLimit } from '../../check/linearizable/budget.js';
import { checkLinearizable } from '../../check/linearizable/linearizable.js';
import { explainViolation } from '../../check/report/explanation.js';
import { renderPicture } from '../../check/report/picture.js';
import { violationDocument } from '../../diagram/document.js';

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
