import { freePorts } from '../../../support/free-ports.js';
import { stopProcesses, type TestProcess } from '../../../support/process.js';
import { noDeadPings, settledView } from '../../../system/processes/primary-backup.js';
import { lastRelease } from '../releases.js';
import { builtSoftware, current, type Software } from '../software.js';
import { whileCounting } from './counters.js';

async function started(software: Software, ...words: string[]): Promise<TestProcess> {
  const command = software.start(...words);
  await command.printed('stdout', /\n/);
  return command;
}

describe(`primary-backup of ${lastRelease.name}`, () => {
  afterEach(stopProcesses);

  it('is upgraded and rolled back one server at a time beside its viewd, and fails no call', async () => {
    const old = await builtSoftware(lastRelease);
    const [viewService = '', ...addresses] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const servers = new Map<string, TestProcess>();
    const serve = async (software: Software, address: string) => {
      const flags = ['--engine', 'primary-backup', '--view-service', viewService, '--address', address];
      servers.set(address, await started(software, 'serve', ...flags));
    };
    await started(old, 'viewd', '--listen', viewService, ...noDeadPings);
    for (const address of addresses) await serve(old, address);
    await settledView(viewService, addresses.length);

    await whileCounting(addresses, old, { values: {} }, async (untilAllAdvance) => {
      for (const software of [current, old])
        for (const address of addresses) {
          await servers.get(address)?.stop('SIGTERM');
          await serve(software, address);
          await settledView(viewService, addresses.length);
          await untilAllAdvance();
        }
    });
  });
});
