import { expect } from 'chai';
import { serverAddress, serverIncarnation } from '../../../src/engines/primary-backup/ids.js';
import { ViewStateMachine, type View } from '../../../src/engines/primary-backup/view-state-machine.js';
import type { Random } from '../../../src/runtime/random.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';

const deadPings = 5;

/** A view state machine driven by pings. A letter names a server, a number its process. */
class Service {
  readonly views = new ViewStateMachine(deadPings);

  /** @param process undefined for a server that sends no incarnation */
  ping(name: string, viewNumber: number, process?: number): this {
    const incarnation = process === undefined ? undefined : serverIncarnation(`${name}${process}`);
    this.views.ping({ server: serverAddress(name), viewNumber, incarnation });
    return this;
  }

  /** Runs ticks in which only these servers ping with the current view number; "b3" is the third process of b. */
  pass(ticks: number, ...alive: readonly string[]): this {
    for (let tick = 0; tick < ticks; tick += 1) {
      for (const process of alive) {
        this.ping(process.charAt(0), this.views.view.viewNumber, Number(process.slice(1) || 1));
      }
      this.views.tick();
    }
    return this;
  }

  isAlive(name: string): boolean {
    return this.views.servers.some(({ address, isAlive }) => address === name && isAlive);
  }

  get text(): string {
    const { viewNumber, primary, backup } = this.views.view;
    return `${viewNumber} ${primary ?? '-'} ${backup ?? '-'}${this.views.isAcknowledged ? ' acknowledged' : ''}`;
  }

  /** View 2 with primary a and backup b, both confirmed. */
  static ofTwo(): Service {
    return new Service().ping('a', 0, 1).ping('a', 1, 1).ping('b', 0, 1).ping('a', 2, 1).ping('b', 2, 1);
  }
}

describe('the view state machine', () => {
  it('starts with the first server that pings with view number 0', () => {
    const service = new Service().ping('b', 7, 1);
    expect(service.text).to.equal('0 - -');
    expect(service.views.unavailableReason).to.equal('no server has pinged yet');
    expect(service.ping('a', 0, 1).text).to.equal('1 a -');
    expect(service.ping('a', 0, 1).text).to.equal('1 a -');
    expect(service.ping('a', 1, 1).text, 'b has pinged, and fills the place').to.equal('2 a b');
  });

  it('starts no view before the primary has acknowledged the current one', () => {
    const service = new Service().ping('a', 0, 1).pass(3 * deadPings, 'b');
    expect(service.text).to.equal('1 a -');
    expect(service.views.unavailableReason).to.equal('view 1 is waiting for its primary a to acknowledge it');
    const second = Service.ofTwo().pass(2 * deadPings, 'b');
    expect(second.text).to.equal('3 b - acknowledged');
    second.ping('c', 0, 1).pass(2 * deadPings, 'c');
    expect(second.text, 'b never acknowledges view 4').to.equal('4 b c');
    expect(second.views.unavailableReason).to.equal('view 4 is waiting for its primary b to acknowledge it');
  });

  it('promotes the backup when the primary is dead, and names a new backup in the same view', () => {
    const service = Service.ofTwo().pass(1, 'a', 'b');
    service.ping('c', 0, 1).pass(deadPings - 1, 'b', 'c');
    expect(service.text).to.equal('2 a b acknowledged');
    expect(service.pass(1, 'b', 'c').text).to.equal('3 b c');
  });

  it('promotes no backup without the state', () => {
    const service = new Service().ping('a', 0, 1).ping('a', 1, 1).ping('b', 0, 1).ping('a', 2, 1);
    for (let tick = 0; tick < 3 * deadPings; tick += 1) {
      service.ping('b', 0, 1).views.tick();
    }
    expect(service.text).to.equal('2 a b acknowledged');
    expect(service.views.unavailableReason).to.equal(
      'view 2: the only server with the data, a, is gone; a restarted server is empty and cannot take over',
    );
    expect(service.ping('a', 2, 1).views.unavailableReason, 'it was only silent').to.equal('');
  });

  it('treats a restarted member as dead', () => {
    expect(Service.ofTwo().ping('a', 0, 2).text, 'primary').to.equal('3 b a');
    expect(Service.ofTwo().ping('b', 0, 2).text, 'backup without a replacement').to.equal('3 a b');
    expect(Service.ofTwo().ping('c', 0, 1).ping('b', 0, 2).text).to.equal('3 a c');
    expect(Service.ofTwo().ping('a', 0).text, 'one without incarnation').to.equal('3 b a');
  });

  it('ignores delayed pings', () => {
    const service = Service.ofTwo().ping('a', 0, 1).ping('b', 0, 1);
    expect(service.text, 'a delayed ping with number 0').to.equal('2 a b acknowledged');
    service.ping('b', 0, 2).ping('a', 3, 1).ping('b', 3, 2);
    expect(service.text).to.equal('3 a b acknowledged');
    service.ping('b', 0, 1).ping('b', 3, 1);
    expect(service.text, 'a delayed ping of the previous process').to.equal('3 a b acknowledged');
    for (let tick = 0; tick < 2 * deadPings; tick += 1) service.ping('b', 0, 1).ping('b', 3, 1).pass(1, 'a');
    expect(service.text, 'the delayed ping does not keep its server alive').to.equal('4 a - acknowledged');
  });

  // The server restarts twice, and a ping of its second process arrives after one of the third.
  describe('after a delayed ping of the second of three processes', () => {
    it('accepts the third process again if the server is idle', () => {
      const service = Service.ofTwo().ping('c', 0, 1).ping('c', 0, 3).ping('c', 2, 3).ping('c', 0, 2);
      service.pass(deadPings + 1, 'a', 'b', 'c3');
      expect(service.isAlive('c'), 'the second process may be alive').to.equal(false);
      expect(service.pass(1, 'a', 'b', 'c3').isAlive('c')).to.equal(true);
      expect(service.ping('c', 0, 2).pass(deadPings + 1, 'a', 'c3').text, 'b is gone').to.equal(
        '3 a c acknowledged',
      );
    });

    it('accepts the third process again if it is a backup without the state', () => {
      const service = Service.ofTwo().ping('b', 0, 3).ping('b', 0, 2).ping('a', 3, 1);
      expect(service.text).to.equal('3 a b acknowledged');
      service.ping('b', 3, 3);
      expect(service.views.isBackupReady, 'not confirmed by the second or the third process').to.equal(false);
      service.pass(deadPings + 1, 'a', 'b3');
      expect(service.text, 'the second process was dead').to.equal('4 a -');
      expect(service.pass(1, 'a', 'b3').text).to.equal('5 a b');
      expect(service.views.isBackupReady, 'in view 5').to.equal(false);
      service.pass(1, 'a', 'b3');
      expect(service.text).to.equal('5 a b acknowledged');
      expect(service.views.isBackupReady).to.equal(true);
    });

    it('lets a backup with the state repeat the transfer', () => {
      const service = Service.ofTwo().ping('b', 0, 3).ping('a', 3, 1).ping('b', 3, 3);
      expect(service.views.isBackupReady).to.equal(true);
      service.ping('b', 0, 2);
      expect(service.text).to.equal('4 a b');
      service.ping('a', 4, 1).ping('b', 3, 3).ping('b', 0, 3);
      expect(service.views.isBackupReady, 'a ping with the previous view number').to.equal(false);
      service.ping('b', 4, 3);
      expect(service.views.isBackupReady).to.equal(true);
      expect(service.pass(deadPings + 1, 'b3').text).to.equal('5 b -');
    });

    it('lets a replaced primary return as the backup', () => {
      const service = Service.ofTwo().ping('a', 0, 0);
      expect(service.text).to.equal('3 b a');
      service.ping('b', 3, 1).ping('a', 0, 1).ping('a', 3, 1);
      expect(service.text).to.equal('3 b a acknowledged');
      expect(service.views.isBackupReady).to.equal(true);
    });

    it('continues with a primary without a backup', () => {
      const service = new Service().ping('b', 0, 3).ping('b', 1, 3).ping('b', 0, 2);
      const reason = 'view 1: the only server with the data, b, is gone';
      expect(service.views.unavailableReason).to.include(reason);
      service.ping('b', 1, 3).ping('b', 0, 2);
      expect(service.views.unavailableReason, 'reported again').to.include(reason);
      expect(service.pass(1, 'b3').views.unavailableReason).to.equal('');
      expect(service.ping('a', 0, 1).text).to.equal('2 b a');
    });

    it('continues with a primary that has not acknowledged its view yet', () => {
      const service = Service.ofTwo().ping('a', 0, 2).ping('b', 0, 0);
      expect(service.text).to.equal('3 b a');
      expect(service.views.unavailableReason).to.equal(
        'view 3 is waiting for its primary b to acknowledge it',
      );
      expect(service.ping('b', 3, 1).text).to.equal('3 b a acknowledged');
      expect(service.views.unavailableReason).to.equal('');
      const withBackup = Service.ofTwo().ping('a', 0, 2).ping('a', 3, 2).ping('b', 0, 0);
      expect(withBackup.views.isBackupReady, 'and could be promoted').to.equal(true);
      expect(withBackup.ping('b', 3, 1).text).to.equal('3 b a acknowledged');
    });

    it('accepts the third process again if it is the first primary', () => {
      const service = new Service()
        .ping('a', 0, 3)
        .ping('a', 0, 2)
        .pass(deadPings + 1, 'a3');
      expect(service.text, 'the second process may be alive').to.equal('1 a -');
      expect(service.pass(1, 'a3').text).to.equal('1 a - acknowledged');
    });

    it('does not replace a member with state because of silence', () => {
      const service = new Service().ping('b', 0, 1).ping('a', 0, 1).ping('b', 1, 1);
      service
        .ping('a', 0, 3)
        .ping('a', 0, 2)
        .pass(deadPings + 1);
      expect(service.ping('a', 2, 3).text).to.equal('2 b a');
      expect(service.views.isBackupReady).to.equal(false);
    });

    it('accepts only the promoted process as the primary', () => {
      const service = new Service().ping('a', 0, 1).ping('a', 1, 1).ping('b', 0, 1).ping('a', 2, 1);
      service.ping('b', 0, 2).pass(deadPings + 1, 'b2');
      expect(service.text).to.equal('3 b -');
      expect(service.ping('b', 3, 1).text).to.equal('3 b -');
      expect(service.pass(deadPings + 1).ping('b', 3, 1).text, 'however silent that is').to.equal('3 b -');
      expect(service.ping('b', 3, 2).text).to.equal('3 b - acknowledged');
    });
  });

  it('reports the restart of the only server with the data at once, until its process pings again', () => {
    const service = new Service().ping('a', 0, 1).ping('a', 1, 1).ping('a', 0, 2);
    const reason = 'view 1: the only server with the data, a, is gone';
    expect(service.views.unavailableReason).to.include(reason);
    for (let tick = 0; tick < 3 * deadPings; tick += 1) service.ping('a', 0, 2).ping('b', 1, 1).pass(1);
    expect(service.text).to.equal('1 a - acknowledged');
    expect(service.views.unavailableReason).to.include(reason);
    service.ping('a', 1, 2);
    expect(service.views.unavailableReason, 'the process never had the data').to.include(reason);
  });

  it('promotes the backup once it has the state if the primary restarted before', () => {
    const service = new Service().ping('a', 0, 1).ping('a', 1, 1).ping('b', 0, 1).ping('a', 2, 1);
    expect(service.ping('a', 0, 2).text).to.equal('2 a b acknowledged');
    expect(service.ping('b', 2, 1).text).to.equal('3 b a');
  });

  it('lets a new process keep the role of a server without state', () => {
    const first = new Service().ping('a', 0, 1).ping('a', 0, 2).ping('a', 1, 1);
    expect(first.text, 'the previous process cannot acknowledge').to.equal('1 a -');
    expect(first.ping('a', 1, 2).text).to.equal('1 a - acknowledged');
    const backup = new Service().ping('a', 0, 1).ping('a', 1, 1).ping('b', 0, 1).ping('a', 2, 1);
    expect(backup.ping('b', 0, 2).text, 'no new view').to.equal('2 a b acknowledged');
  });

  it('never recovers from the restart of a promoted primary without a backup', () => {
    const service = Service.ofTwo().ping('a', 0, 2).ping('b', 0, 2).ping('b', 3, 2);
    expect(service.text).to.equal('3 b a');
    expect(service.views.unavailableReason).to.equal('view 3 is waiting for its primary b to acknowledge it');
  });

  it('rejects servers beyond its limit, and names the limit', () => {
    const service = new Service();
    for (let server = 0; server < 1000; server += 1) service.ping(`s${server}`, 1, 1);
    expect(() => service.ping('one-more', 0, 1)).to.throw(RangeError, '1000');
  });

  it('keeps the rules of the view-service lab under random pings', () => {
    console.log(`      seed ${seed}`);
    let viewCount = 0;
    for (let round = 0; round < 300; round += 1) {
      viewCount += wander(randomFor(`views ${round}`));
    }
    expect(viewCount, 'views').to.be.above(1000);
  });
});

/** Runs random pings and ticks and returns the number of views. */
function wander(random: Random): number {
  const below = (bound: number) => random.below(bound);
  const service = new Service();
  const names = ['a', 'b', 'c', 'd'];
  const processes = new Map(names.map((name) => [name, 1]));
  const pingedInView = new Set<string>();
  for (let step = 0; step < 400; step += 1) {
    const before = service.views.view;
    const wasAcknowledged = service.views.isAcknowledged;
    const name = names[below(names.length)]!;
    const kind = below(20);
    if (kind < 6) service.views.tick();
    else if (kind === 6) {
      processes.set(name, processes.get(name)! + 1);
      service.ping(name, 0, processes.get(name));
    } else {
      const viewNumber = below(4) === 0 ? below(before.viewNumber + 1) : before.viewNumber;
      if (viewNumber === before.viewNumber) pingedInView.add(`${viewNumber} ${name}`);
      service.ping(name, viewNumber, processes.get(name));
    }
    expectSuccession(before, wasAcknowledged, service.views.view, pingedInView);
  }
  return service.views.view.viewNumber;
}

function expectSuccession(
  before: View,
  wasAcknowledged: boolean,
  after: View,
  pinged: ReadonlySet<string>,
): void {
  expect(after.primary === undefined || after.primary !== after.backup).to.equal(true);
  if (after.viewNumber === before.viewNumber) {
    expect(after).to.deep.equal(before);
    return;
  }
  expect(after.viewNumber).to.equal(before.viewNumber + 1);
  if (before.viewNumber === 0) return;
  // The ping that acknowledges a view may also start the next one.
  expect(wasAcknowledged || pinged.has(`${before.viewNumber} ${before.primary}`), 'acknowledged').to.equal(
    true,
  );
  expect([before.primary, before.backup]).to.include(after.primary);
  if (after.primary === before.backup) {
    expect(pinged.has(`${before.viewNumber} ${before.backup}`), 'the backup had the state').to.equal(true);
  }
}
