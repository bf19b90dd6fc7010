import { expect } from 'chai';
import { join } from 'node:path';
import { put } from '../../../api/etcd/etcd-client.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { etcdMachines } from '../../../support/etcd-machine.js';
import { seedsOfRun } from '../../../support/exhaustive.js';
import { stopProcesses } from '../../../support/process.js';
import { checkMember, eventually } from './checks.js';
import { actionsOf, Model, type Action } from './model.js';
import { Site } from './site.js';

const randomActions = 12;

/** The backup has every acknowledged key, so that a restore may lose none. */
async function writeAndSave({ machines, backupFile }: Site, model: Model, key: string): Promise<void> {
  const machine = machines[model.running.find(({ role }) => role === 'voter')!.index]!;
  await eventually(machine, () => machine.call((client) => client.put(put(key, ''))));
  await machine.save(backupFile);
}

const describeAction = (action: Action): string => Object.values(action).join(' ').trim();

const lastLogs = ({ machines }: Site): string[] =>
  machines.map(({ name, product, output }) => `--- ${name} of ${product}\n${output.slice(-1500)}`);

describe("An operator's actions, on Synod and on etcd", () => {
  let directory: TemporaryDirectory;

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  for (const seed of seedsOfRun(1, 1))
    it(`leave the same members and keys, and a true health (seed ${seed})`, async () => {
      const model = new Model();
      const sites: Site[] = [];
      for (const product of ['synod', 'etcd'] as const)
        sites.push(
          new Site(
            product,
            await etcdMachines(product, directory.path),
            model,
            join(directory.path, `${product}.db`),
          ),
        );
      const keys: string[] = [];
      const taken: string[] = [];
      try {
        for (const action of actionsOf(seed, randomActions)) {
          taken.push(describeAction(action));
          const [ofSynod, ofEtcd] = await Promise.all(sites.map((site) => site.take(action)));
          expect(ofSynod, JSON.stringify({ ofSynod, ofEtcd })).to.equal(ofEtcd);
          model.apply(action);
          await Promise.all(
            sites.flatMap(({ machines }) =>
              model.running.map(({ index }) => checkMember(machines, index, model, keys)),
            ),
          );
          if (!model.bothServe) continue;
          const key = `after-${taken.length}`;
          await Promise.all(sites.map((site) => writeAndSave(site, model, key)));
          keys.push(key);
        }
      } catch (error) {
        throw new Error(
          [`after ${taken.join('; ')}: ${String(error)}`, ...sites.flatMap(lastLogs)].join('\n'),
          { cause: error },
        );
      }
    });
});
