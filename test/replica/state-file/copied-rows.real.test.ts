import { expect } from 'chai';
import { nodeDisk } from '../../../src/nodejs/disk.js';
import { StorageFailure } from '../../../src/storage/errors.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { putting, transaction } from '../../state/driven-state.js';
import { PairedStates } from './paired-states.js';
import { receive } from './received-rows.js';

describe('the receiver of the rows of a state file in LMDB', () => {
  it('does not blame its disk for a row that cannot be decoded', async () => {
    const directory = await temporaryDirectory();
    const pair = new PairedStates(nodeDisk(directory.path));
    const failures: string[] = [];
    pair.files.failed.add(({ message }) => failures.push(message));
    try {
      pair.run(transaction(putting('a', 'x'.repeat(2000))));
      await pair.keeper.commit();
      const names = await pair.disk.list();
      const outcome = await receive(pair, (batch) => batch.put('ka', 'short')).catch(
        (error: unknown) => error,
      );
      expect(failures).to.deep.equal([]);
      expect(outcome).to.be.instanceOf(Error).and.not.instanceOf(StorageFailure);
      expect(await pair.disk.list()).to.have.members(names);
    } finally {
      await pair.files.close();
      await directory.remove();
    }
  });
});
