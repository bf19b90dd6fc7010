import { expect } from 'chai';
import { FindRevisionResponse_Problem as Problem } from '../../gen/synod/trail/v1/trail.js';
import { CallError } from '../../src/rpc/call-error.js';
import { agreedRevision } from '../../src/trail/revision-at.js';
import { chunksOf } from '../support/key-value-states.js';
import { rejection } from '../support/rejection.js';
import { deploy, Member, put, putOf, startMs, transaction } from './member.js';

const numbered = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `k${from + index}`);

/** Puts each key in a slot of its own, a second after the previous one. Key `kN` gets revision N. */
async function putEach(member: Member, count: number): Promise<void> {
  for (const key of numbered(member.revision + 1, count)) {
    await member.pass(1000);
    member.apply([put(key)]);
  }
  await member.pass(100);
}

const gapsOf = async (member: Member) =>
  (await member.lines('gap')).map(({ reason, fromRevision, revision }) => [reason, fromRevision, revision]);

/** Returns a function that ends the hang. */
function hang({ disk }: Member): () => void {
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => (end = resolve));
  disk.beforeOperation = () => ended;
  return end;
}

const yearMs = 365 * 24 * 3_600_000;

/** Returns a function that sets the error of the member's clock. It takes effect after a restart. */
function ownClock(member: Member): (offsetMs: number) => void {
  let errorMs = 0;
  member.options = { ...member.options, unixTimeMs: () => startMs + member.clock.now() + errorMs };
  return (offsetMs) => (errorMs = offsetMs);
}

/** Puts a key that a member has proposed whose clock is wrong by some time. */
function putWithOffset(member: Member, count: number, offsetMs: number): void {
  for (let index = 0; index < count; index += 1)
    member.apply([put('mistake')], deploy, startMs + member.clock.now() + offsetMs);
}

describe('the files of a trail', () => {
  it('are completed without duplicates, wherever a crash has cut them or left a hole', async () => {
    const member = await Member.start();
    member.apply([put('a'), put('b')]);
    member.trail.note('refusal', deploy, {});
    member.apply([put('c'), transaction(...numbered(0, 400).map((key) => putOf(key))), put('d')]);
    member.apply([put('e')]);
    const expected = await member.lines('change');
    const whole = member.disk.clone();
    const [name = ''] = whole.fileNames();
    const content = Buffer.from(whole.fileContent(name));
    const ends = [...content.keys()].filter((offset) => content[offset] === 0x0a);
    for (const offset of [0, ...ends.flatMap((end) => [end - 20, end, end + 1])]) {
      for (const isHole of [false, true]) {
        const disk = whole.clone();
        if (isHole) disk.overwrite(name, offset, Buffer.alloc(10));
        else disk.truncateFile(name, offset);
        await member.restart(disk);
        expect(await member.lines('change'), `at ${offset}`).to.deep.equal(expected);
        expect(await gapsOf(member)).to.deep.equal([]);
      }
    }
  });

  it('have no gap after a power cut that follows a snapshot, although its last slots have no records', async () => {
    const member = await Member.start();
    member.apply([put('a')]);
    member.apply([{ kind: 'renew-leases', ids: [] }]);
    await member.snapshot();
    member.apply([put('b')]);
    await member.restart(member.disk.crash('nothing'));
    expect(await member.keysWith('')).to.deep.equal(['a', 'b']);
    expect(await gapsOf(member)).to.deep.equal([]);
  });

  it('have no hole after a power cut that follows a failed sync', async () => {
    const member = await Member.start();
    member.apply([put('a')]);
    await member.snapshot();
    member.apply([put('b')]);
    member.disk.failNextSync(new Error('the disk has failed once'), undefined, 'nothing');
    await member.snapshot();
    await member.pass(1100);
    member.apply([put('c')]);
    await member.snapshot();
    await member.restart(member.disk.crash('nothing'));
    expect(await member.keysWith('')).to.deep.equal(['a', 'b', 'c']);
    expect(await gapsOf(member)).to.deep.equal([]);
  });

  for (const moment of ['before', 'during'])
    it(`have no hole after a power cut that follows a failed sync ${moment} a restart`, async () => {
      const member = await Member.start();
      member.apply([put('a')]);
      await member.snapshot();
      member.apply([put('b')]);
      await member.pass(100);
      const failure = new Error('the disk has failed once');
      if (moment === 'before') {
        member.disk.failNextSync(failure, undefined, 'nothing');
        void member.trail.sync();
        await member.pass(100);
      }
      const disk = member.disk.remount();
      if (moment === 'during') disk.failNextSync(failure, undefined, 'nothing');
      await member.restart(disk);
      await member.pass(1100);
      member.apply([put('c')]);
      await member.snapshot();
      await member.restart(member.disk.crash('nothing'));
      expect(await member.keysWith('')).to.deep.equal(['a', 'b', 'c']);
      expect(await gapsOf(member)).to.deep.equal([]);
    });

  it('lose nothing on a disk that is full for a while', async () => {
    const member = await Member.start({ fileBytes: 2000 });
    member.disk.capacityBytes = 3000;
    await putEach(member, 40);
    expect(member.trail.writer.isFailing).to.equal(true);
    const { changes, gaps } = await member.search('', { isPrefix: true });
    expect(gaps).to.deep.equal([{ fromRevision: changes[0]!.revision + 1, toRevision: 41 }]);
    member.disk.capacityBytes = Infinity;
    await member.pass(1100);
    expect(member.trail.writer.isFailing).to.equal(false);
    expect(await member.keysWith('')).to.deep.equal(numbered(2, 40));
    expect(await gapsOf(member)).to.deep.equal([]);
  });

  it('delay one snapshot by a second while the disk hangs, and declare what the queue has dropped', async () => {
    const member = await Member.start({ queueBytes: 4000 });
    await putEach(member, 1);
    const end = hang(member);
    const beforeMs = member.clock.now();
    await member.snapshot();
    await member.snapshot();
    expect(member.clock.now() - beforeMs).to.equal(1000);
    await putEach(member, 39);
    expect(member.trail.writer.isFailing).to.equal(true);
    expect((await rejection(member.search('k2'), CallError)).message).to.include('hangs');
    end();
    await putEach(member, 1);
    const keys = await member.keysWith('');
    expect(keys).to.deep.equal([...numbered(2, keys.length - 1), 'k42']);
    expect(await gapsOf(member)).to.deep.equal([['overflow', keys.length + 1, 41]]);
    expect(member.trail.writer.gaps.get('overflow')).to.equal(1);
  });

  for (const wasLate of [false, true])
    it(`show a search no gap while the disk is only slow${wasLate ? ', and a snapshot has stopped waiting' : ''}`, async () => {
      const member = await Member.start();
      await putEach(member, 1);
      member.clock.timer(3000, hang(member));
      member.apply([put('late')]);
      if (wasLate) await member.snapshot();
      const { changes, gaps } = await member.search('late');
      expect([changes.length, gaps]).to.deep.equal([1, []]);
    });

  it('can be searched while each write is slow, and records keep arriving', async () => {
    const member = await Member.start();
    await putEach(member, 1);
    member.disk.beforeOperation = ({ kind }) => (kind === 'write' ? member.clock.sleep(1500) : undefined);
    for (let ms = 0; ms < 10_000; ms += 100) member.clock.timer(ms, () => member.apply([put('later')]));
    await member.pass(500);
    const { changes, gaps } = await member.search('k2');
    expect([changes.length, gaps]).to.deep.equal([1, []]);
  });

  it('declare a gap after a crash if a snapshot could not wait for them', async () => {
    const member = await Member.start();
    await putEach(member, 2);
    hang(member);
    await putEach(member, 3);
    await member.snapshot();
    await member.restart();
    await putEach(member, 1);
    expect(await gapsOf(member)).to.deep.equal([['crash', 4, 6]]);
    expect(await member.keysWith('')).to.deep.equal(['k2', 'k3', 'k7']);
  });

  it('declare a gap for an installed snapshot, for batches without authors, and for a migration', async () => {
    const [member, other] = [await Member.start(), await Member.start()];
    await putEach(other, 5);
    member.install(chunksOf(other.machine));
    member.log.push(...other.log.slice(1));
    await putEach(member, 1);
    member.apply([put('k8')], null, null);
    await putEach(member, 1);
    expect(await gapsOf(member)).to.deep.equal([
      ['snapshot', 2, 6],
      ['state-version', 8, 8],
    ]);
    expect(await member.keysWith('')).to.deep.equal(['k7', 'k9']);

    const target = await Member.start();
    const change = {
      key: 'old',
      value: 'v',
      createRevision: 50,
      modRevision: 50,
      version: 1,
      lease: undefined,
    };
    const { auth } = target.machine.administration;
    const actions = [
      { kind: 'begin', compactRevision: 50 },
      { kind: 'changes', changes: [change], isComplete: true },
      { kind: 'finish', auth },
    ] as const;
    for (const [index, action] of actions.entries())
      target.apply([{ kind: 'import', run: 'run', number: index + 1, action }]);
    await putEach(target, 1);
    expect(await gapsOf(target)).to.deep.equal([['migration', 0, 50]]);
    expect(await target.keysWith('')).to.deep.equal(['k51']);
  });

  for (const cause of ['another directory', 'an older copy of the directory']) {
    it(`do not describe the revisions of ${cause}`, async () => {
      const member = await Member.start();
      await putEach(member, 5);
      await member.run(member.trail.close());
      member.log.length = 3;
      if (cause === 'another directory')
        member.options = {
          identity: { cluster: 'cluster', member: 1, directory: 'second' },
          recoveredLogFrame: 99,
        };
      await member.restart();
      member.apply([put('new')]);
      expect(await member.keysWith('')).to.deep.equal(['k2', 'k3', 'new']);
      expect((await gapsOf(member))[0]).to.deep.equal(['restore', 0, 1]);
    });
  }

  it('stay within their size and their age, and report deleted records as a gap', async () => {
    const member = await Member.start({ limitBytes: 64 * 1024, ageLimitMs: 3_600_000 });
    await putEach(member, 1000);
    expect(member.disk.usedBytes).to.be.within(24 * 1024, 64 * 1024);
    const { changes, gaps } = await member.search('', { isPrefix: true });
    expect(gaps).to.deep.equal([{ fromRevision: 2, toRevision: 1001 - changes.length }]);
    await member.pass(3_500_000);
    expect(await member.keysWith('')).to.include('k1001');
    await member.pass(600_000);
    expect(await member.lines('change')).to.deep.equal([]);
  });

  for (const error of ['ahead', 'ahead at the start', 'behind']) {
    it(`outlast a clock that is a year ${error} for 12 s, and still expire`, async () => {
      const member = await Member.start({ fileBytes: 1000, ageLimitMs: 3_600_000 });
      const setOffset = ownClock(member);
      await member.restart();
      await member.pass(500_000);
      await putEach(member, 2);
      setOffset(error === 'behind' ? -yearMs : yearMs);
      if (error === 'ahead at the start') await member.restart();
      await putEach(member, 12);
      setOffset(0);
      await member.pass(20_000);
      expect(await member.keysWith('')).to.deep.equal(numbered(2, 14));
      await member.pass(4_200_000);
      expect(await member.lines('change')).to.deep.equal([]);
    });
  }

  it('are searched for an author by its whole name, although a record has only its beginning', async () => {
    const member = await Member.start();
    const user = `${'u'.repeat(200)}@example.com`;
    member.apply([put('a')], { ...deploy, user });
    member.apply([put('a')]);
    for (const author of [user, `${user}@${deploy.address}`]) {
      const { changes } = await member.search('a', { author });
      expect(changes.map(({ revision }) => revision)).to.deep.equal([2]);
    }
  });

  const mishaps: Record<string, (member: Member, name: string) => void> = {
    deleted: ({ disk }, name) => disk.removeFile(name),
    cut: ({ disk }, name) =>
      disk.truncateFile(name, Buffer.from(disk.fileContent(name)).lastIndexOf('\n', -2) + 1),
    zeroed: ({ disk }, name) => disk.overwrite(name, 600, Buffer.alloc(512)),
  };
  for (const [mishap, harm] of Object.entries(mishaps)) {
    it(`count as a gap where one was ${mishap}, also after a restart`, async () => {
      const member = await Member.start({ fileBytes: 2000 });
      await putEach(member, 40);
      harm(member, member.disk.fileNames()[1]!);
      for (let round = 0; round < 2; round += 1) {
        const { changes, gaps } = await member.search('', { isPrefix: true });
        expect(gaps).to.have.length(1);
        expect(changes.length + gaps[0]!.toRevision - gaps[0]!.fromRevision + 1).to.equal(40);
        await member.restart();
      }
    });
  }
});

describe('the revision at a time', () => {
  const find = async (member: Member, seconds: number): Promise<number | string> => {
    const { revision, problem } = await member.run(
      member.trail.findRevision(startMs + 1000 * seconds, member.revision),
    );
    return problem === Problem.UNSPECIFIED ? revision : Problem[problem];
  };

  it('is that of the last change until then, in any file', async () => {
    const member = await Member.start({ fileBytes: 1000 });
    await putEach(member, 40);
    for (let second = 0; second <= 40; second += 0.5)
      expect(await find(member, second)).to.equal(1 + Math.floor(second));
    expect(await find(member, -100)).to.equal(1);
    expect(await find(member, 100)).to.equal('FUTURE');
  });

  it('is unknown between the records around a gap', async () => {
    const member = await Member.start({ fileBytes: 1000 });
    await putEach(member, 20);
    member.apply([put('unrecorded')], null, null);
    expect(await find(member, 20.05)).to.equal('GAP');
    await putEach(member, 20);
    const found = [];
    for (const second of [19.5, 20.5, 21.5]) found.push(await find(member, second));
    expect(found).to.deep.equal([20, 'GAP', 23]);
  });

  it('is refused after a change whose clock is behind, because that change can be later than the time', async () => {
    const member = await Member.start();
    await putEach(member, 5);
    await member.pass(10_000);
    member.apply([put('mistake')], deploy, startMs - 3_600_000);
    expect(await find(member, 10)).to.equal('DELAY');
    await putEach(member, 5);
    expect([await find(member, 10), await find(member, 17.5)]).to.deep.equal(['DELAY', 9]);
  });

  for (const owner of ['another member', 'this member']) {
    it(`is refused before a mistake that fills many files, if the clock of ${owner} was behind`, async () => {
      const member = await Member.start({ fileBytes: 1000 });
      const setOffset = ownClock(member);
      await member.restart();
      await putEach(member, 22);
      await member.pass(10_000);
      if (owner === 'this member') setOffset(-60_000);
      putWithOffset(member, 60, -60_000);
      setOffset(0);
      expect(await find(member, 25)).to.be.oneOf(['CLOCKS', 'DELAY']);
    });

    it(`is known after the clock of ${owner} was a year ahead`, async () => {
      const member = await Member.start({ fileBytes: 1000 });
      const setOffset = ownClock(member);
      await member.restart();
      await putEach(member, 20);
      if (owner === 'this member') setOffset(yearMs);
      putWithOffset(member, 30, yearMs);
      setOffset(0);
      await putEach(member, 20);
      for (let second = 1; second <= 20; second += 1)
        expect(await find(member, 20.5 + second)).to.equal(51 + second);
      expect(await find(member, 10.5)).to.equal(11);
    });
  }

  it('is refused between the proposal of a change and its application, also after a restart', async () => {
    const member = await Member.start();
    await putEach(member, 5);
    await member.pass(60_000);
    putWithOffset(member, 1, -59_000);
    await member.pass(10_000);
    for (let round = 0; round < 2; round += 1) {
      const found = [await find(member, 5.5), await find(member, 30), await find(member, 66)];
      expect(found).to.deep.equal([6, 'DELAY', 7]);
      await member.restart();
    }
  });

  it('needs most of the trails that have the time, and none that has seen a wrong clock', () => {
    const { UNSPECIFIED: found, GAP, DELAY, CLOCKS, NO_TRAIL } = Problem;
    const cases: [Problem[], Problem][] = [
      [[], NO_TRAIL],
      [[GAP, GAP, found], found],
      [[DELAY, found, found], found],
      [[found, DELAY, GAP], DELAY],
      [[found, found, CLOCKS], CLOCKS],
    ];
    for (const [problems, expected] of cases)
      expect(agreedRevision(problems.map((problem) => ({ problem, revision: 5 }))).problem).to.equal(
        expected,
      );
  });

  it('is unknown in a file with a record that an edit has made unreadable', async () => {
    const member = await Member.start();
    await putEach(member, 6);
    const [name = ''] = member.disk.fileNames();
    for (const key of ['"k4"', '"k7"']) {
      const start = member.text.lastIndexOf('\n', member.text.indexOf(key)) + 1;
      member.disk.overwrite(name, start, Buffer.from('#'));
    }
    const found = [];
    for (const second of [1.5, 3.5, 4.5, 6.05]) found.push(await find(member, second));
    expect(found).to.deep.equal(['GAP', 'GAP', 'GAP', 'GAP']);
  });

  it('is unknown in a file that a program has written again in another form', async () => {
    const member = await Member.start();
    await putEach(member, 6);
    const reordered = member.text.replaceAll(/^\{("time":"[^"]*"),("type":"\w*")/gm, '{$2,$1');
    member.disk.overwrite(member.disk.fileNames()[0]!, 0, Buffer.from(reordered));
    expect(await find(member, 3.5)).to.equal('GAP');
  });

  it('follows the log if batches pass each other, and is refused just before a change whose clock is ahead', async () => {
    for (const [offsetMs, expected] of [
      [-500, 20],
      [-5000, 20],
    ] as const) {
      const member = await Member.start({ fileBytes: 1000 });
      await putEach(member, 20);
      member.apply([put('late')], deploy, startMs + 20_000 + offsetMs);
      await putEach(member, 40);
      expect(await find(member, 19.7)).to.equal(expected);
      expect(await find(member, 50.5)).to.equal(52);
    }
    const member = await Member.start({ fileBytes: 1000 });
    await putEach(member, 20);
    member.apply([put('early')], deploy, startMs + 3_600_000);
    await putEach(member, 40);
    const found = [await find(member, 20.05), await find(member, 22), await find(member, 50.5)];
    expect(found).to.deep.equal(['CLOCKS', 23, 52]);
  });
});
