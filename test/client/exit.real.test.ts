import { expect } from 'chai';
import { freePorts } from '../support/free-ports.js';
import { stopProcesses, TestProcess } from '../support/process.js';

describe('a program that does not close its clerk', () => {
  afterEach(stopProcesses);

  it('exits after its writes have timed out', async () => {
    const program = `
      const clerk = new (require('synod/client').Clerk)({ endpoints: ['127.0.0.1:${(await freePorts(1))[0]}'], timeoutMs: 100 });
      for (const write of [clerk.delete('k'), clerk.put('k', '')]) write.catch(({ kind }) => console.log(kind));`;
    const { exited } = new TestProcess([process.execPath, '--eval', program]);
    expect(await exited).to.include({ exit: 0, stdout: 'timed-out\ntimed-out\n' });
  });
});
