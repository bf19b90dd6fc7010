import { expect } from 'chai';
import { toBinaryString } from '../../src/runtime/bytes.js';
import { noArguments } from '../../src/state/auth/changes.js';
import { deploy, Member, put, putOf, transaction, write } from './member.js';

const longestLineOf = ({ text }: Member): number =>
  Math.max(...text.split('\n').map((line) => Buffer.byteLength(line)));

describe('a trail that other programs read and rotate', () => {
  const utf8 = (text: string): string => toBinaryString(Buffer.from(text));
  const longKeys = {
    letters: 'k'.repeat(200_000),
    'bytes that need escapes': '\x01'.repeat(30_000) + '\xff',
    'characters of three bytes': utf8('語'.repeat(20_000)),
  };
  for (const [kind, long] of Object.entries(longKeys))
    it(`has lines below 16 KiB with a long key of ${kind}, and finds the whole key`, async () => {
      const member = await Member.start();
      const keys = ['a', `${long}1`, `${long}2`, 'z', long];
      const caller = { ...deploy, user: '\x01'.repeat(200) };
      member.apply([transaction(...keys.slice(0, -1).map((key) => putOf(key))), put(long)], caller);
      expect(await member.keysWith('')).to.deep.equal(keys);
      expect(longestLineOf(member)).to.be.below(16 * 1024);
      expect(await member.keysWith(`${long}2`)).to.deep.equal([`${long}2`]);
      expect((await member.search(long)).changes.map(({ revision }) => revision)).to.deep.equal([3]);

      member.disk.truncateFile(member.disk.fileNames()[0]!, 20_000);
      await member.restart();
      expect(await member.keysWith('')).to.deep.equal(keys);
    });

  it('has lines below 16 KiB with many wide keys, and with a long range of a permission', async () => {
    const member = await Member.start();
    const keys = Array.from({ length: 100 }, (_, index) => utf8(`${100 + index}${'語'.repeat(100)}`));
    const permission = { type: 1, key: 'a'.repeat(50_000), end: 'b'.repeat(50_000) };
    member.apply([
      transaction(...keys.map((key) => putOf(key))),
      write({ kind: 'change-auth', change: { ...noArguments, action: 'add-role', role: 'shop' } }),
      write({
        kind: 'change-auth',
        change: { ...noArguments, action: 'grant-permission', role: 'shop', permission },
      }),
    ]);
    expect(await member.keysWith('')).to.deep.equal(keys);
    expect(longestLineOf(member)).to.be.below(16 * 1024);
    expect((await member.lines('change')).at(-1)).to.include({
      rangeStart: 'a'.repeat(512),
      rangeStartBytes: 50_000,
    });
  });

  for (const [place, offset] of Object.entries({ 'its beginning': 0, 'a record': 300 }))
    it(`keeps the later records of a file that has zeros in ${place} although that was synced`, async () => {
      const member = await Member.start();
      member.apply([put('early')]);
      await member.snapshot();
      member.apply([put('later')]);
      await member.snapshot();
      member.disk.overwrite(member.disk.fileNames()[0]!, offset, Buffer.alloc(10));
      await member.restart();
      member.apply([put('new')]);
      expect(await member.keysWith('')).to.deep.equal(['new']);
      expect(member.text).to.include('"key":"later"');
      expect(member.trail.writer.gaps.get('altered')).to.equal(1);
    });

  for (const [file, key] of Object.entries({ 'an earlier file': 'k10', 'the open file': 'k39' }))
    it(`counts ${file} with a flipped bit as a gap, also after a restart`, async () => {
      const member = await Member.start({ fileBytes: 2000 });
      for (let index = 10; index < 40; index += 1) member.apply([put(`k${index}`)]);
      await member.snapshot();
      for (const name of member.disk.fileNames()) {
        const offset = Buffer.from(member.disk.fileContent(name)).indexOf(`"${key}"`);
        if (offset >= 0) member.disk.overwrite(name, offset + 1, Buffer.from('j'));
      }
      for (let round = 0; round < 3; round += 1) {
        const { changes, gaps } = await member.search('k', { isPrefix: true });
        const lostCount = gaps.reduce((sum, gap) => sum + gap.toRevision - gap.fromRevision + 1, 0);
        expect(lostCount).to.be.within(1, 15);
        expect(changes.length + lostCount).to.equal(30);
        await member.restart();
      }
    });
});
