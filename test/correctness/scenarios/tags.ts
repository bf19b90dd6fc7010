import { expect } from 'chai';

/** The text of the `append`th append of a client, from 0. */
export const tag = (client: number, append: number): string => `x ${client} ${append} y`;

/**
 * Expects every tag exactly once, and the tags of each client in the order of its appends.
 * @param counts number of appends of each client
 */
export function expectAllTags(value: string, counts: readonly number[]): void {
  for (const [client, count] of counts.entries()) {
    let before = -1;
    for (let append = 0; append < count; append += 1) {
      const wanted = tag(client, append);
      const index = value.indexOf(wanted);
      expect(index, `"${wanted}" in "${value}", in order`).to.be.above(before);
      expect(value.lastIndexOf(wanted), `"${wanted}" twice in "${value}"`).to.equal(index);
      before = index;
    }
  }
}
