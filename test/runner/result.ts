export interface Result {
  readonly name: string;
  readonly passed: number;
  /** The title and the message of each failed test. */
  readonly failures: readonly string[];
  readonly ms: number;
}

export const failure = (name: string, cause: string): Result => ({
  name,
  passed: 0,
  failures: [cause],
  ms: 0,
});

/** Precedes a result in the output of mocha, which the tests share. */
export const resultMark = '@@result ';
