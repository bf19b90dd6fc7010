import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { hangLimitMs } from '../../support/run-settings.js';
import { breaks } from './surface-breaks.js';
import { brokenDeclarations } from './surface-comparison.js';
import type { Shape, Type } from './surface-declarations.js';
import { describeSurface, factLists, readSurface, releasesFolder, type Surface } from './surface.js';

/** A command that no longer requires a flag still accepts every earlier command line. */
const isKept = (fact: string, facts: readonly string[]): boolean =>
  facts.includes(fact) || facts.includes(fact.replace(/ requires --.*/, ' requires no flag'));

const findingsOf = (earlier: Surface, later: Surface): string[] => [
  ...factLists.flatMap((list) => earlier[list].filter((fact) => !isKept(fact, later[list]))),
  ...brokenDeclarations(earlier.declarations, later.declarations),
];

describe('the flags, exports, protos and declarations', () => {
  const releases = readdirSync(releasesFolder);
  let today: Surface;
  before(async function () {
    this.timeout(hangLimitMs);
    today = await describeSurface('.');
  });

  it('are described for each release that has a break', () => {
    expect(releases).to.include.members(breaks.map(({ release }) => release));
  });

  for (const release of releases) {
    it(`of ${release} are all offered, except for the listed breaks`, async () => {
      const earlier = await readSurface(join(releasesFolder, release));
      const findings = findingsOf(earlier, today);
      const excused = breaks.flatMap((entry) => (entry.release === release ? entry.findings : []));
      expect(
        findings.filter((finding) => !excused.includes(finding)),
        'no longer offered',
      ).to.deep.equal([]);
      expect(
        excused.filter((finding) => !findings.includes(finding)),
        'excused without need',
      ).to.deep.equal([]);
    });
  }
});

describe('the comparison of declarations', () => {
  const call = (parameters: Type[], returns: Type = 'void', required = parameters.length): Type => ({
    parameters,
    required,
    returns,
  });
  /** A package with the function `start(options: Options): Running`. */
  const packageWith = (options: Shape, running: Shape) =>
    new Map<string, Shape>([
      ['synod', { start: call([{ shape: 'Options' }], { shape: 'Running' }) }],
      ['types of synod', { Options: { shape: 'Options' } }],
      ['Options', options],
      ['Running', running],
    ]);
  const ofOptions = (before: Shape, now: Shape) =>
    brokenDeclarations(packageWith(before, {}), packageWith(now, {}));
  const ofResult = (before: Shape, now: Shape) =>
    brokenDeclarations(packageWith({}, before), packageWith({}, now));
  const either = (...union: Type[]): Type => ({ union });

  it('accepts additions', () => {
    expect(ofOptions({ engine: '"a"' }, { engine: either('"a"', '"b"'), 'more?': 'number' })).to.deep.equal(
      [],
    );
    expect(
      ofResult({ kind: either('"a"', '"b"') }, { kind: either('"a"', '"b"', '"c"'), more: 'number' }),
    ).to.deep.equal([]);
    expect(ofResult({ get: call(['string']) }, { get: call(['string', 'number'], 'void', 1) })).to.deep.equal(
      [],
    );
  });

  it('reports an option that is gone, narrower or required', () => {
    expect(ofOptions({ 'a?': 'number' }, {})).to.deep.equal(['Options.a is missing']);
    expect(ofOptions({ a: either('number', 'string') }, { a: 'number' })).to.deep.equal([
      'Options.a no longer takes string',
    ]);
    expect(ofOptions({ 'a?': 'number' }, { a: 'number' })).to.deep.equal(['Options.a is now required']);
  });

  it('reports a result that is gone, wider or renamed', () => {
    expect(ofResult({ a: 'number' }, {})).to.deep.equal(['Running.a is missing']);
    expect(ofResult({ a: 'number' }, { a: either('number', 'undefined') })).to.deep.equal([
      'Running.a can now be undefined',
    ]);
    expect(ofResult({ a: either('"x"', '"y"') }, { a: either('"x"', '"z"') })).to.deep.equal([
      'Running.a is no longer "y"',
    ]);
  });

  it('accepts a result of a new kind, and reports a lost kind without members of others', () => {
    const of = (...kinds: string[]) =>
      new Map<string, Shape>([
        ...packageWith({}, { event: either(...kinds.map((shape) => ({ shape }))) }),
        ...kinds.map((kind): [string, Shape] => [kind, { kind: `"${kind}"`, [kind]: 'number' }]),
      ]);
    expect(brokenDeclarations(of('a', 'b'), of('a', 'b', 'c'))).to.deep.equal([]);
    expect(brokenDeclarations(of('a', 'b'), of('a', 'c'))).to.deep.equal([
      'Running.event is no longer kind "b"',
    ]);
  });

  it('reports a method that needs more, and a callback that receives something else', () => {
    expect(ofResult({ get: call([]) }, { get: call(['string']) })).to.deep.equal([
      'Running.get has 1 required parameters',
    ]);
    expect(ofOptions({ on: call(['number']) }, { on: call(['string']) })).to.deep.equal([
      'Options.on(parameter 1) can now be string',
    ]);
  });
});
