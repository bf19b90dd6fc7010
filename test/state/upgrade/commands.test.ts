import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { named, session, writeCommand } from '../../support/commands.js';
import { applyEach, applyNext, digestHex, smallMachine } from '../../support/key-value-states.js';

for (const initialStateVersion of [1, 2, 3]) {
  describe(`a write in state version ${initialStateVersion}`, () => {
    const withSession = () => {
      const machine = smallMachine({ initialStateVersion });
      applyNext(machine, { kind: 'open-session', idOffset: 0 });
      return machine;
    };

    it('has its invalid UTF-8 replaced', () => {
      const [machine, expected] = [withSession(), withSession()];
      const command = Buffer.from(encodeCommand(writeCommand(session(1, 1), 'put', 'k', 'a?b')));
      command[command.lastIndexOf('?')] = 0xff;
      machine.apply(1, [command]);
      applyNext(expected, writeCommand(session(1, 1), 'put', 'k', 'a\u{fffd}b'));
      expect(machine.store.get({ kind: 'get', key: 'k' })).to.have.property('value', 'a\u{fffd}b');
      expect(digestHex(machine)).to.equal(digestHex(expected));
    });

    it('is applied even if an earlier write had the same request id', () => {
      const machine = withSession();
      const writes = [1, 2].map((sequence) =>
        named(writeCommand(session(1, sequence), 'append', 'k', 'v'), 'id'),
      );
      applyEach(machine, writes);
      expect(machine.store.get({ kind: 'get', key: 'k' })).to.have.property('value', 'vv');
    });
  });
}
