import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { pinoLogger } from '../../src/cli/logger.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

/** A reader that takes a limited number of bytes. */
class Reader {
  text = '';
  room = Infinity;

  readonly take = (bytes: Buffer): number => {
    const taken = Math.min(bytes.length, this.room);
    this.room -= taken;
    this.text += bytes.subarray(0, taken).toString();
    return taken;
  };

  get lines(): readonly Readonly<Record<string, unknown>>[] {
    return this.text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  }
}

describe('the log', () => {
  it('does not wait for a reader that has stopped, keeps a limited number of lines, and counts the others', async () => {
    const reader = new Reader();
    const logger = pinoLogger('debug', { replica: 1 }, reader.take);
    reader.room = 100;
    const text = 'x'.repeat(400);
    for (let step = 1; step <= 10_000; step += 1) logger.debug('step', 'message', { step, text });
    await sleep(250);
    expect(reader.text).to.have.length(100);
    reader.room = Infinity;
    const lines = await until('all lines', hangLimitMs, () =>
      reader.text.includes('log-lines-dropped') ? reader.lines : undefined,
    );
    const last = lines.at(-1);
    const kept = lines.length - 1;
    expect(kept).to.be.within(1500, 4000);
    expect(lines.slice(0, kept).map(({ step }) => step)).to.deep.equal(
      Array.from({ length: kept }, (_, index) => index + 1),
    );
    expect(last).to.include({ replica: 1, event: 'log-lines-dropped', lines: 10_000 - kept });
  });

  it('cuts and escapes texts that others cause', () => {
    const reader = new Reader();
    const logger = pinoLogger('info', {}, reader.take);
    logger.warn('request-malformed', 'refused', {
      problem: `\u001b[2J\u009b${'x'.repeat(10_000)}`,
      bytes: 7,
    });
    const [line] = reader.lines;
    expect(line?.['problem']).to.match(/^\\u001b\[2J\\u009bx{490,}… \(10005 characters\)$/);
    expect(line).to.include({ event: 'request-malformed', bytes: 7, msg: 'refused' });
  });

  it('has a limited number of lines of one event, and of each other event', () => {
    const reader = new Reader();
    const logger = pinoLogger('info', {}, reader.take);
    for (let index = 0; index < 1000; index += 1) logger.warn('request-malformed', 'refused');
    logger.info('serving', 'serving');
    expect(reader.lines.map(({ event }) => event)).to.deep.equal([
      ...Array<string>(5).fill('request-malformed'),
      'serving',
    ]);
  });
});
