import { expect } from 'chai';
import { readFileSync } from 'node:fs';

/** The programs that `make interop` runs. */
const programs = ['node/repeat.js', 'python/repeat.py', 'java/src/RepeatWrites.java'];

describe('docs/develop/clients.md', () => {
  it('links to the interceptors that are tested', () => {
    const page = readFileSync('docs/develop/clients.md', 'utf8');
    const links = [...page.matchAll(/\]\(\.\.\/\.\.\/(examples\/retries\/[^)]+)\)/g)];
    expect(links.map(([, path]) => readFileSync(path!, 'utf8'))).to.deep.equal(
      programs.map((path) => readFileSync(`test/external/interop/${path}`, 'utf8')),
    );
  });
});
