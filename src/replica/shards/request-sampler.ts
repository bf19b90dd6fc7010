import type { Sample } from '../../../gen/synod/group/v1/group.js';
import { beginningOf } from '../../runtime/bytes.js';
import type { Random } from '../../runtime/random.js';
import { borderLimitBytes } from '../../state/mvcc/spans.js';

const sampleKeys = 256;

/** Counts requests, and keeps a uniform sample of their keys. */
export class RequestSampler {
  total = 0;
  #sample: Sample = { requests: 0, keys: [] };

  constructor(private readonly random: Random) {}

  add(key: string | undefined): void {
    if (!key) return;
    const { requests, keys } = this.#sample;
    const index = requests < sampleKeys ? requests : this.random.below(requests + 1);
    if (index < sampleKeys) keys[index] = beginningOf(key, borderLimitBytes);
    this.#sample.requests += 1;
    this.total += 1;
  }

  /** Begins the next sample. */
  take(): Sample {
    const sample = this.#sample;
    this.#sample = { requests: 0, keys: [] };
    return sample;
  }
}
