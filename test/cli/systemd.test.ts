import { expect } from 'chai';
import { StartNotifier } from '../../src/cli/serve/systemd.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { FakeClock } from '../support/fake-clock.js';

describe('the notifications of a start', () => {
  const ready = 'READY=1\nSTATUS=';
  const progress = (status: string) => `EXTEND_TIMEOUT_USEC=300000000\nSTATUS=${status}`;
  let clock: FakeClock;
  let messages: string[];
  let warnings: string[];
  let isQueueFull: boolean;
  let notifier: StartNotifier;

  function send(message: string): void {
    if (isQueueFull) throw new Error('EAGAIN');
    messages.push(message);
  }

  beforeEach(() => {
    clock = new FakeClock();
    messages = [];
    warnings = [];
    isQueueFull = false;
    notifier = new StartNotifier(send, clock, {
      ...silentLogger,
      warn: (event) => void warnings.push(event),
    });
    notifier.start();
  });

  it('extend the timeout each second, also before the server listens, and end when it is ready', () => {
    clock.advance(1000);
    notifier.onListening({ isReady: () => clock.now() > 2500, reason: () => 'no majority' });
    clock.advance(10_000);
    expect(messages).to.deep.equal([
      progress('starting'),
      progress('starting'),
      progress('no majority'),
      ready,
    ]);
    expect(clock.waiting).to.equal(0);
  });

  it('keep a long reason with line breaks within one assignment that systemd accepts', () => {
    notifier.onListening({ isReady: () => false, reason: () => `a\nREADY=1\n${'…'.repeat(5000)}` });
    clock.advance(1000);
    expect(messages[1]!.split('\n')).to.have.length(2);
    expect(Buffer.byteLength(messages[1]!)).to.be.below(4096);
  });

  it('are repeated after a failure, which is logged once', () => {
    isQueueFull = true;
    notifier.onListening();
    clock.advance(5000);
    isQueueFull = false;
    clock.advance(5000);
    expect(messages).to.deep.equal([progress('starting'), ready]);
    expect(warnings).to.deep.equal(['notify-failed']);
  });

  it('end when the server stops', () => {
    notifier.stop();
    expect(clock.waiting).to.equal(0);
  });
});
