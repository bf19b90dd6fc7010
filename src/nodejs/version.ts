/** As `engines` in package.json, of which npm only warns. */
const oldestLine = 26;

/** Returns undefined unless this Node.js is too old for the server and the commands. */
export function nodeVersionProblem(): string | undefined {
  const { node } = process.versions;
  if (Number.parseInt(node, 10) >= oldestLine) return undefined;
  return `Synod needs Node.js ${oldestLine} or later, and this is ${node}`;
}
