import { expect } from 'chai';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { crashDirectory, TestProcess } from '../../support/process.js';
import { rejection } from '../../support/rejection.js';

describe('a process of a test that crashes', () => {
  it('leaves its whole output in a file, and in the error of a wait', async () => {
    const child = new TestProcess(['sh', '-c', 'ulimit -c 0; echo cause; seq 100000; kill -SEGV $$']);
    const { message } = await rejection(
      child.until('it serves', () => false),
      Error,
    );
    const path = join(crashDirectory, `${child.pid}.log`);
    const saved = readFileSync(path, 'utf8');
    rmSync(path);
    for (const text of [message, saved]) expect(text).to.match(/SIGSEGV.*\ncause\n1\n[\d\n]*100000\n$/);
  });
});
