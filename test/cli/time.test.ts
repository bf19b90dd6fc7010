import { expect } from 'chai';
import { formatTime, parseTime } from '../../src/cli/archive/time.js';

describe('the time of a restore', () => {
  const zone = process.env['TZ'];
  before(() => (process.env['TZ'] = 'Europe/Berlin'));
  after(() => (zone === undefined ? delete process.env['TZ'] : (process.env['TZ'] = zone)));
  const nowMs = Date.parse('2026-12-30T20:00:00Z');

  it('is read as people type it', () => {
    const texts = [
      '2026-12-30 14:05',
      '14:05',
      '2026-12-30T13:05:00Z',
      '2026-12-30t08:05:00.000000-05:00',
      '6h55m ago',
      '415m ago',
      '6 hours 55 min ago',
      ' 2026-12-30  13:05 UTC\r',
      '2026-12-30 18:35:00 +0530',
      '2026-12-30 16:05:00+03',
    ];
    for (const text of texts)
      expect(formatTime(parseTime(text, nowMs)), text).to.equal('2026-12-30 14:05:00+01:00');
    expect(parseTime(formatTime(nowMs + 7))).to.equal(nowMs + 7);
  });

  it('is rejected if it is incomplete or does not exist', () => {
    for (const text of [
      '',
      'yesterday',
      '10m',
      '99999999999d ago',
      '1 month ago',
      '14:05 CET',
      '14:05+25',
      '2:05 pm',
      '2026-12-30',
      '2026-02-30 14:05',
      '2026-02-30T14:05Z',
      '25:00',
      '2026-03-29 02:30',
    ])
      expect(() => parseTime(text, nowMs), text).to.throw(RangeError);
  });
});
