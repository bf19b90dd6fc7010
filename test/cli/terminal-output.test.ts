import { expect } from 'chai';
import { wrap } from '../../src/cli/layout.js';
import { logText } from '../../src/cli/logger.js';
import { ProgressLine } from '../../src/cli/terminal.js';

describe('output on a terminal', () => {
  it('keeps progress within one line, and clears only a line that is shown', () => {
    const written: string[] = [];
    const line = new ProgressLine({ isTTY: true, columns: 10, write: (text) => written.push(text) });
    for (const text of ['', '0123456789', '', '']) line.show(text);
    expect(written).to.deep.equal(['\r\u001b[2K01234567…', '\r\u001b[2K']);
  });

  it('breaks lines between words, but not within commands', () => {
    expect(wrap('now run: `a b c`.', 12)).to.deep.equal(['now run:', '`a b c`.']);
  });

  it('formats a line of the log', () => {
    const time = new Date(2030, 0, 1, 12, 0, 1);
    const line = JSON.stringify({
      level: 'warn',
      time,
      replica: 2,
      event: 'e',
      slot: 7,
      why: 'no space',
      msg: 'stopped',
    });
    expect(logText(line, 45)).to.equal(
      '12:00:01 warn  replica 2: stopped (slot=7,\n               why=no space)\n',
    );
  });
});
