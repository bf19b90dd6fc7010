import { expect } from 'chai';
import { parseTime } from '../../src/cli/archive/time.js';
import { formatDuration, parseDuration } from '../../src/cli/format.js';
import { parserOf } from '../../src/cli/serve/flags.js';
import { parseRetention } from '../../src/cli/serve/retention.js';

const parseBackupInterval = parserOf('backupInterval')!;

describe('Durations on the command line', () => {
  it('are milliseconds, seconds or minutes', () => {
    const texts = ['1ms', '500ms', '5s', '1.5s', '1m', '1440m'];
    expect(texts.map(parseDuration)).to.deep.equal([1, 500, 5000, 1500, 60_000, 86_400_000]);
  });

  it('have the same forms in every flag', () => {
    const forms = {
      '1h': 3_600_000,
      '1h30m': 5_400_000,
      '.5h': 1_800_000,
      '1d': 86_400_000,
      '2000000us': 2000,
      '1500ms': 1500,
      '2 hours 5 mins': 7_500_000,
      '3sec': 3000,
    };
    for (const [text, durationMs] of Object.entries(forms)) {
      expect(parseDuration(text), text).to.equal(durationMs);
      expect(parseBackupInterval(text), text).to.equal(durationMs);
      expect(parseRetention(text, false), text).to.deep.equal({ retentionMs: durationMs });
      expect(parseTime(`${text} ago`, 1e12), text).to.equal(1e12 - durationMs);
    }
  });

  it('are a bare number only in a retention, where it counts hours', () => {
    expect(parseRetention('5', false)).to.deep.equal({ retentionMs: 5 * 3_600_000 });
    expect(() => parseBackupInterval('5000')).to.throw(RangeError);
    expect(() => parseTime('5 ago')).to.throw(RangeError);
    expect(() => parseDuration('1h30')).to.throw(RangeError);
  });

  it('are rejected without a unit, with an unknown unit, below 1 ms and above a day', () => {
    for (const text of [
      '',
      '5',
      '0',
      '5y',
      '25h',
      '-1s',
      '0s',
      '0.5ms',
      '1441m',
      '1e3ms',
      's',
      ' 5s',
      '99999999999s',
    ]) {
      expect(() => parseDuration(text), text).to.throw(RangeError, '500ms, 5s or 1m');
    }
  });

  it('are printed in the largest unit', () => {
    const durations = [0, 7.4, 999, 1000, 1549, 59_000, 60_000, 90_000, 120_000];
    expect(durations.map(formatDuration).join()).to.equal('0ms,7ms,999ms,1s,1.5s,59s,1m,90s,2m');
  });
});
