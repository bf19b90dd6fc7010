/**
 * Lets releases write the fixtures that are killed under load. It needs the git history:
 * `node build/test/external/compatibility/write-killed.js release-0.8.0`.
 */
import { votingEngines } from './fixture.js';
import { lineages, writeKilledFixture } from './killed-fixture.js';

const lineage = lineages.find(({ name }) => name === process.argv[2]);
if (lineage === undefined)
  throw new RangeError(`name the folder to write: ${lineages.map(({ name }) => name).join(', ')}`);
for (const engine of votingEngines) {
  const { contents, onlyVotes, inDoubt } = await writeKilledFixture(lineage, engine);
  const acknowledged = Object.keys(contents.values).length;
  console.log(
    `${lineage.name}, ${engine}: ${acknowledged} keys, ${onlyVotes.length} only as votes, ${inDoubt.length} in doubt`,
  );
}
