import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { lastRelease, releases } from './external/compatibility/releases.js';

/** Words without a technical meaning here. docs/reference/glossary.md has the terms to use. */
const bannedWords =
  /\b(told|tells?|telling|heard|nobody|somebody|whoever|whatever|whom|rooms|planted|twins?|weather|riders?)\b/gi;

const textFiles = (folder: string, pattern: RegExp): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => pattern.test(path) && !path.startsWith('fixtures'))
    .map((path) => join(folder, path));

const pages = ['README.md', 'CONTRIBUTING.md', 'CHANGELOG.md', ...textFiles('docs', /\.md$/)];
const sources = ['src', 'test', 'bench', 'examples', 'scripts', 'proto/synod'].flatMap((folder) =>
  textFiles(folder, /\.(tsx?|[cm]?js|proto)$/),
);

/** The anchors that a page offers, as GitHub derives them from headings. */
function anchorsOf(page: string): string[] {
  const headings = readFileSync(page, 'utf8').matchAll(/^#{1,6} (.*)$/gm);
  return [...headings].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\- _]/gu, '')
      .replaceAll(' ', '-'),
  );
}

/** The links of a page that lead to no file or no heading. */
function brokenLinks(page: string): string[] {
  const links = [...readFileSync(page, 'utf8').matchAll(/\]\(([^)\s]+)\)/g)].map(([, link]) => link!);
  return links.filter((link) => {
    if (/^[a-z]+:/.test(link)) return false;
    const [path, anchor] = link.split('#');
    return !exists(path === '' ? page : join(dirname(page), path!), anchor);
  });
}

function exists(path: string, anchor?: string): boolean {
  return existsSync(path) && (anchor === undefined || anchorsOf(path).includes(anchor));
}

function isDead(link: string): boolean {
  const [path = '', anchor] = link.split('#');
  return !exists(path, anchor);
}

describe('tidy', () => {
  it('lists only existing test files as slow', () => {
    const names = readFileSync('test/slow-files.txt', 'utf8').match(/^[a-z].*/gm)!;
    expect(
      names.filter((name) => !existsSync(`test/${name}${name.endsWith('/') ? '' : '.test.ts'}`)),
    ).to.deep.equal([]);
  });

  it('uses no banned word in code, comments or docs', () => {
    const found = [...pages, ...sources, 'Makefile', '.oxlintrc.json', '.dependency-cruiser.js']
      .filter((path) => !path.endsWith('tidy.test.ts'))
      .flatMap((path) =>
        readFileSync(path, 'utf8')
          .split('\n')
          .flatMap((line, index) =>
            (line.match(bannedWords) ?? []).map((word) => `${path}:${index + 1} ${word}`),
          ),
      );
    expect(found).to.deep.equal([]);
  });

  it('names the releases before the last one only in versions.md and the changelog', () => {
    const names = releases.filter((one) => one !== lastRelease).flatMap(({ name, commit }) => [name, commit]);
    // The digits of an address are no release.
    const mention = new RegExp(
      `(?<![\\d.])(${names.map((name) => RegExp.escape(name)).join('|')})(?!\\.?\\d)`,
      'g',
    );
    const found = pages
      .filter((page) => !['CHANGELOG.md', 'docs/reference/versions.md'].includes(page))
      .flatMap((page) => (readFileSync(page, 'utf8').match(mention) ?? []).map((name) => `${page}: ${name}`));
    expect(found).to.deep.equal([]);
  });

  it('links only to files and headings that exist', () => {
    const broken = pages.flatMap((page) => brokenLinks(page).map((link) => `${page}: ${link}`));
    expect(broken).to.deep.equal([]);
  });

  it('names only existing pages in messages, comments and the files of deploy/', () => {
    const files = [...sources, ...textFiles('deploy', /(\.(yaml|json|service)|Containerfile)$/)];
    const links = files.flatMap(
      (path) => readFileSync(path, 'utf8').match(/\bdocs\/[a-z0-9/-]+\.md(#[a-z0-9-]+)?/g) ?? [],
    );
    expect(links).not.to.be.empty;
    expect(links.filter(isDead)).to.deep.equal([]);
  });

  it('defines every invariant that a comment cites', () => {
    const defined = new Set(readFileSync('docs/internals/invariants.md', 'utf8').match(/\bR\d+\b/g));
    const cited = sources.flatMap((path) =>
      [...readFileSync(path, 'utf8').matchAll(/\((?:invariants? )?(R\d+)\b/g)].map(
        ([, id]) => `${path}: ${id}`,
      ),
    );
    expect(cited).not.to.be.empty;
    expect(cited.filter((citation) => !defined.has(citation.split(': ')[1]!))).to.deep.equal([]);
  });

  it('refuses clocks and randomness in deterministic code', () => {
    const expressions = ['Date.now()', 'Math.random()', 'setTimeout(() => undefined, 1)', 'new Date()'];
    const root = mkdtempSync(join(tmpdir(), 'synod-lint-'));
    try {
      const config = join(root, '.oxlintrc.json');
      copyFileSync('.oxlintrc.json', config);
      mkdirSync(join(root, 'src/engines'), { recursive: true });
      writeFileSync(
        join(root, 'src/engines/a.ts'),
        expressions.map((text, index) => `export const value${index} = ${text};\n`).join(''),
      );
      const { stdout } = spawnSync(
        resolve('node_modules/.bin/oxlint'),
        ['--format=unix', '--config', config, join(root, 'src')],
        { encoding: 'utf8' },
      );
      for (const [index, expression] of expressions.entries()) {
        expect(stdout, expression).to.match(new RegExp(`a\\.ts:${index + 1}:.*no-restricted-`));
      }
    } finally {
      rmSync(root, { recursive: true });
    }
  });
});
