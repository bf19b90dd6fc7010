import { expect } from 'chai';
import type { Probe, SlowCause } from '../../../src/engines/omnipaxos/messages.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { follower, leader, me, ScriptedJudge } from './scripted-judge.js';

/** The delay of a link that carries this many bytes in a millisecond. */
const ofWidth = (bytesPerMs: number) => (probe: Probe) => 1 + (probe.padding?.length ?? 0) / bytesPerMs;
const withoutLargePackets = (probe: Probe): number => ((probe.padding?.length ?? 0) > 1450 ? Infinity : 1);
const lateOneIn = (count: number, delayMs: number) => (probe: Probe) =>
  probe.number % count === 0 ? delayMs : 1;

describe('The judge of a follower', () => {
  let script: ScriptedJudge;
  beforeEach(() => {
    script = new ScriptedJudge();
  });

  /** The leader delivers 125 kB/s and responds late, and the other follower says so too. */
  function slowDownLeader(cause: SlowCause = 'network'): void {
    script.entryBytes = 12_500;
    script.leader.delayMs = ({ number }) => (number % 10 === 0 ? 1 : 60);
    script.leader.report = { slow: [], prompt: [], cause };
    script.follower.report = { slow: [leader], prompt: [me], cause: 'network' };
  }

  describe('whose leader only a peer hears', () => {
    it('claims at the end of a chain, after the time in which TCP repeats a lost heartbeat', () => {
      script.silenceLeader();
      expect(script.timeoutsUntilClaim()).to.equal(2);
    });

    it('claims at once if the leader responds that it cannot lead', () => {
      expect(script.judge.verdict(new Set([follower, leader]))).to.equal('claim');
    });

    it('does not claim if large packets vanish, however often its connections are opened again', () => {
      script.follower.delayMs = withoutLargePackets;
      script.silenceLeader();
      for (let count = 0; count < 20; count += 1) {
        expect(script.timeoutsUntilClaim(8)).to.equal(Infinity);
        script.disconnect(follower);
        script.connect(follower);
      }
    });

    it('sends no more padding to a peer that is silent', () => {
      script.follower.delayMs = () => Infinity;
      for (let count = 0; count < 6; count += 1) {
        script.setLed(count % 2 === 1);
        script.pass(5);
      }
      expect(script.follower.probes.filter(({ padding }) => padding !== undefined)).to.have.length(1);
    });

    it('does not claim if one probe in twenty is late', () => {
      script.follower.delayMs = lateOneIn(20, 40);
      script.silenceLeader();
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
    });

    it('does not claim for 30 s after its links have stalled twice', () => {
      script.stall(script.follower);
      script.stall(script.follower);
      script.silenceLeader();
      expect(script.timeoutsUntilClaim(400)).to.be.within(285, 300);
    });

    it('claims without further delay after one outage', () => {
      script.stall(script.follower, script.leader);
      script.silenceLeader();
      expect(script.timeoutsUntilClaim()).to.equal(2);
    });

    it('takes a late denial from before the change of the leader for one about the predecessor', () => {
      script.core.latestLeader = me;
      script.follower.hearsLeader = false;
      script.follower.delayMs = () => 50;
      script.pass(10);
      script.follower.delayMs = () => 520;
      script.pass(5);
      script.core.latestLeader = leader;
      script.disconnect(leader);
      script.setLed(false);
      script.process.timerDelayMs = 150;
      expect(script.timeoutsUntilClaim(4)).to.equal(Infinity);
      expect(script.timeoutsUntilClaim(4)).to.be.below(4);
    });
  });

  describe('whose leader no voter hears', () => {
    function loseLeader(how: 'silent' | 'disconnected'): void {
      script.follower.hearsLeader = false;
      script.silenceLeader();
      if (how === 'disconnected') script.disconnect(leader);
      script.connect(follower);
    }

    const pasts = {
      steady: () => undefined,
      unsteady: () => {
        script.follower.delayMs = lateOneIn(2, 40);
        script.pass(10);
      },
      stalled: () => script.stall(script.follower, script.leader),
      lossy: () => {
        script.stall(script.follower, script.leader);
        script.stall(script.follower, script.leader);
      },
    };
    for (const [links, how, timeouts] of [
      ['steady', 'silent', 0],
      ['steady', 'disconnected', 0],
      ['unsteady', 'silent', 4],
      ['unsteady', 'disconnected', 0],
      ['stalled', 'disconnected', 12],
      ['lossy', 'silent', 30],
      ['lossy', 'disconnected', 30],
    ] as const)
      it(`claims after ${timeouts} election timeouts with ${links} links, a steady peer and a ${how} leader`, () => {
        pasts[links]();
        loseLeader(how);
        // The last message of the leader came one tick before the first verdict.
        expect(script.timeoutsUntilClaim()).to.equal(Math.max(0, timeouts - 1));
      });

    for (const links of ['unsteady', 'stalled', 'lossy'] as const)
      it(`claims at once with ${links} links if the leader has closed its connection, and the peer has no better ones`, () => {
        script.follower.quality = links;
        pasts[links]();
        expect(script.reply()?.quality).to.equal(links);
        loseLeader('disconnected');
        expect(script.timeoutsUntilClaim()).to.equal(0);
      });

    it('does not leave the claim to a learner', () => {
      script.follower.quality = 'lossy';
      pasts.lossy();
      loseLeader('disconnected');
      const learner = replicaId(4);
      expect(script.judge.verdict(new Set([follower, learner]))).to.equal('claim');
    });

    it('waits with lossy links if the connection to the leader has timed out, although the peer has no better ones', () => {
      script.follower.quality = 'lossy';
      pasts.lossy();
      loseLeader('silent');
      script.pass(8);
      script.disconnect(leader);
      expect(script.timeoutsUntilClaim()).to.be.within(15, 22);
    });

    it('claims with lossy links after a trial that began at the first late heartbeat, although they are narrow', () => {
      pasts.lossy();
      script.pass(40);
      script.follower.delayMs = ofWidth(64);
      script.isHeartbeatLate = true;
      script.follower.hearsLeader = false;
      script.pass(1);
      script.silenceLeader();
      expect(script.timeoutsUntilClaim()).to.be.below(4);
    });

    /** Returns the election timeouts until a claim, while the leader is missing for 8 and back for some more, again and again. */
    const timeoutsWithReturns = (backTimeouts: number, isHeardByPeer: boolean): number => {
      script.follower.delayMs = lateOneIn(20, 40);
      for (let count = 0; count < 280; count += 1) {
        const isBack = count % (8 + backTimeouts) >= 8;
        script.setLed(isBack);
        script.entryBytes = isBack ? 100 : undefined;
        script.follower.hearsLeader = isBack || isHeardByPeer;
        if (script.pass(1) === 'claim') return count;
      }
      return Infinity;
    };

    it('claims with lossy links if the leader keeps vanishing, although it returns before each wait ends', () => {
      pasts.lossy();
      expect(timeoutsWithReturns(2, false)).to.be.within(30, 80);
    });

    it('does not add up absences that are rare, or that only it sees', () => {
      pasts.lossy();
      expect(timeoutsWithReturns(40, false)).to.equal(Infinity);
      pasts.lossy();
      expect(timeoutsWithReturns(2, true)).to.equal(Infinity);
    });

    it('claims at once if only its link to the other follower is lossy', () => {
      script.stall(script.follower);
      script.stall(script.follower);
      loseLeader('disconnected');
      expect(script.timeoutsUntilClaim()).to.equal(0);
    });

    it('claims at once if its own process has stalled, and not its links', () => {
      pasts.lossy();
      script.judge.tick(400);
      loseLeader('disconnected');
      expect(script.timeoutsUntilClaim()).to.equal(0);
    });

    it('sends no padding, which could break the link that the election needs', () => {
      loseLeader('disconnected');
      script.pass(10);
      expect(script.follower.probes.filter(({ padding }) => padding !== undefined)).to.deep.equal([]);
    });
  });

  describe('whose leader is slow', () => {
    for (const cause of ['network', 'cpu'] as const) {
      it(`claims within 6 s, and names the cause ${cause}`, () => {
        slowDownLeader(cause);
        expect(script.timeoutsUntilClaim()).to.be.within(40, 60);
        expect(script.judge.slowMembers).to.deep.equal([{ id: leader, cause }]);
      });

      it(`does not claim if large packets vanish, with the cause ${cause}`, () => {
        slowDownLeader(cause);
        script.follower.delayMs = withoutLargePackets;
        expect(script.timeoutsUntilClaim()).to.equal(Infinity);
      });
    }

    it('claims within 6 s although the other follower is sometimes late, and slow to take the padding', () => {
      slowDownLeader();
      script.follower.delayMs = (probe) => (probe.padding === undefined ? lateOneIn(400, 60)(probe) : 60);
      expect(script.timeoutsUntilClaim()).to.be.below(60);
    });

    /** The timers of all voters are late, and so is every third response. That of the leader takes a second. */
    function overload(): void {
      slowDownLeader('cpu');
      script.process.timerDelayMs = 60;
      script.leader.delayMs = () => 1000;
      script.follower.delayMs = (probe) => (probe.padding === undefined ? lateOneIn(3, 30)(probe) : 1);
    }

    it('claims on overloaded machines if the leader has a backlog', () => {
      overload();
      expect(script.timeoutsUntilClaim()).to.be.below(200);
    });

    it('does not claim on overloaded machines if its own link is as narrow', () => {
      overload();
      script.follower.delayMs = ofWidth(250);
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
    });

    it('does not claim if its own link is as narrow', () => {
      slowDownLeader();
      script.follower.delayMs = ofWidth(250);
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
    });

    it('does not claim if its own link loses one packet in a thousand', () => {
      slowDownLeader();
      script.follower.delayMs = lateOneIn(500, 200);
      expect(script.timeoutsUntilClaim(600)).to.equal(Infinity);
    });

    it('does not claim if the work of the leader delays it', () => {
      slowDownLeader('load');
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
    });

    it('does not claim if it alone finds the leader slow', () => {
      slowDownLeader();
      script.follower.report = { slow: [], prompt: [me, leader], cause: 'network' };
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
      expect(script.judge.slowMembers).to.deep.equal([]);
    });

    it('does not claim after one long stall', () => {
      slowDownLeader();
      script.leader.delayMs = () => 1;
      script.stall(script.leader);
      expect(script.timeoutsUntilClaim()).to.equal(Infinity);
    });

    /** This voter leads, is replaced, and learns only afterwards that it was found slow. */
    function beReplaced(): void {
      script.core.latestLeader = me;
      script.pass(20);
      script.core.latestLeader = leader;
      script.pass(3);
      script.follower.report = { slow: [me], prompt: [leader], cause: 'network' };
      script.pass(10);
      script.follower.report = { slow: [], prompt: [me, leader], cause: 'network' };
    }

    it('keeps the successor of a slow leader for ten minutes, even on reports that come after the change', () => {
      beReplaced();
      slowDownLeader('cpu');
      expect(script.timeoutsUntilClaim(7000)).to.be.within(5500, 6100);
    });

    it('replaces a successor that becomes slow a minute later', () => {
      beReplaced();
      script.pass(600);
      slowDownLeader('cpu');
      expect(script.timeoutsUntilClaim()).to.be.below(60);
    });
  });

  describe('in its responses', () => {
    it('returns enough padding to fill a large packet', () => {
      const sizes = [undefined, new Uint8Array(500_000)].map(
        (padding) => script.reply(padding)?.padding?.length,
      );
      expect(sizes).to.deep.equal([undefined, 10_000]);
    });

    it('hears a leader that is a little late, but none that is silent or says that it is deposed', () => {
      script.leader.delayMs = () => 60;
      script.pass(50);
      expect(script.reply()?.hearsLeader).to.equal(true);
      script.leader.hearsLeader = false;
      script.pass(2);
      expect(script.reply()?.hearsLeader).to.equal(false);
      script.leader.hearsLeader = true;
      script.pass(2);
      script.leader.delayMs = () => Infinity;
      script.pass(2);
      expect(script.reply()?.hearsLeader).to.equal(false);
    });

    it('finds a peer slow whose responses wait behind one long transfer after the other', () => {
      for (let count = 0; count < 10; count += 1) {
        script.leader.lastArrivalMs = script.clock.now() + 2000;
        script.entryBytes = 0;
        script.pass(20);
      }
      expect(script.reply()?.report).to.deep.include({ slow: [leader], prompt: [follower] });
    });

    for (const [cause, timerDelayMs, cpuShare, prompt] of [
      ['network', 0, 0.9, [follower, leader]],
      ['cpu', 10, 0.1, [follower, leader]],
      ['cpu', 60, 0.1, []],
      ['load', 60, 0.9, []],
    ] as const)
      it(`names the cause ${cause} with timers ${timerDelayMs} ms late and a CPU share of ${cpuShare}`, () => {
        Object.assign(script.process, { timerDelayMs, cpuShare });
        script.pass(50);
        expect(script.reply()?.report).to.deep.equal({ slow: [], prompt, cause });
      });

    it('does not blame slightly late timers if a peer that finds it slow has them too', () => {
      script.process.timerDelayMs = 10;
      script.follower.report = { slow: [me], prompt: [leader], cause: 'cpu' };
      script.pass(50);
      expect(script.reply()?.report.cause).to.equal('network');
    });
  });

  it('prefers a peer with few delays for reads to one with many, and either if both have many', () => {
    const preferred = () => [follower, leader].filter((id) => script.judge.areMostPrompt([id]));
    script.follower.delayMs = () => 60;
    script.leader.delayMs = lateOneIn(20, 60);
    script.pass(50);
    expect(preferred()).to.deep.equal([leader]);
    script.leader.delayMs = () => 60;
    script.pass(50);
    expect(preferred()).to.deep.equal([follower, leader]);
  });

  it('accepts peers of unequal promptness for reads if no other one is better', () => {
    script.follower.delayMs = () => 60;
    script.pass(50);
    expect(script.judge.areMostPrompt([follower, leader])).to.equal(true);
  });

  it('does not keep a narrow link full of padding while the heartbeats of a live leader are late', () => {
    script.follower.delayMs = ofWidth(64);
    script.isHeartbeatLate = true;
    script.pass(30);
    expect(script.follower.probes.filter(({ padding }) => padding !== undefined)).to.have.length(1);
  });

  it('sends no probes in an idle cluster without delays', () => {
    script.entryBytes = undefined;
    script.pass(5);
    const before = script.follower.probes.length;
    script.pass(100);
    expect(script.follower.probes.length).to.equal(before);
  });
});
