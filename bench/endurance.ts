/**
 * `make endurance`. Runs three replicas with default flags under an everyday load, and fails if their memory, descriptors or
 * files grow. The machine may be busy: timeouts and elections are counted, and are no failures.
 */
import { Command } from 'commander';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { EverydayClients } from './endurance/clients.js';
import { faultsOf, headOfTable, lineOf, windowCount, type Window } from './endurance/growth.js';
import { dataDirOption, parsePositive } from './options.js';
import { synod } from './systems/synod.js';
import { resourcesOf, type Resources } from './systems/usage.js';
import { hasExited, Workspace } from './systems/workspace.js';

const samplesOfWindow = 150;

const options = new Command('endurance')
  .description(
    'Checks that the memory, descriptors and files of replicas do not grow under an everyday load.',
  )
  .option('--minutes <count>', 'duration of the load; the first quarter is the warm-up', parsePositive, 60)
  .option('--keys <count>', 'number of values of 4 KiB', parsePositive, 25_000)
  .addOption(dataDirOption())
  .parse()
  .opts<{ minutes: number; keys: number; dataDir: string }>();

const workspace = new Workspace(options.dataDir);

async function main(): Promise<string[]> {
  const system = synod(workspace);
  const { ports, processes } = await system.start(workspace.directory);
  const clients = new EverydayClients(ports, options.keys);
  await clients.fill();
  console.log(`Synod ${system.version} on Node.js ${process.version}, with ${options.keys} values of 4 KiB.`);
  console.log(`Each line has the medians of replicas 1/2/3, and what the clients have completed.\n`);
  console.log(headOfTable);

  const windowMs = (options.minutes * 60_000) / windowCount;
  const beganMs = performance.now();
  const windows: Window[] = [];
  clients.start(Math.min(30_000, windowMs / 2));
  while (windows.length < windowCount) {
    const endMs = (windows.length + 1) * windowMs;
    const samples = processes.map((): Resources[] => []);
    do {
      await sleep(windowMs / samplesOfWindow);
      if (processes.some(hasExited)) return ['a replica has exited', ...clients.faults];
      for (const [index, child] of processes.entries())
        samples[index]?.push(resourcesOf(child, join(workspace.directory, String(index + 1))));
    } while (performance.now() < beganMs + endMs);
    const window = { endMinutes: endMs / 60_000, samples, counts: clients.takeCounts() };
    windows.push(window);
    console.log(lineOf(window));
  }
  await clients.stop();
  return [...faultsOf(windows), ...clients.faults];
}

workspace.closeAtExit();
const faults = await main();
console.log(faults.length === 0 ? '\nPassed: no growth, and no unexpected error.' : '\nFailed:');
for (const fault of faults) console.log(`- ${fault}`);
process.exit(faults.length === 0 ? 0 : 1);
