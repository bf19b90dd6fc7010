import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pauseAfterKill } from '../load/pause.js';
import { note, type Run } from './run.js';

/** The default of Synod, and that of etcd. */
const electionTimeoutsMs = [100, 1000];
const kills = 3;

/** Each kill gets new clusters. */
export async function measureFailover({ workspace, subjects, directory, scale }: Run): Promise<void> {
  const data = join(directory, 'clusters');
  for (let kill = 0; kill < kills * scale; kill += 1) {
    for (const electionTimeoutMs of electionTimeoutsMs) {
      const clusters = await Promise.all(
        subjects.map((subject) => subject.start(join(data, subject.name), { electionTimeoutMs })),
      );
      const pausesMs = await Promise.all(clusters.map(pauseAfterKill));
      for (const [index, pauseMs] of pausesMs.entries()) {
        const results = subjects[index]?.pausesMs;
        results?.set(electionTimeoutMs, [...(results.get(electionTimeoutMs) ?? []), pauseMs]);
      }
      note(`failover at ${electionTimeoutMs} ms: ${pausesMs.map(Math.round).join(' / ')} ms`);
      await workspace.stopAll();
      rmSync(data, { recursive: true });
    }
  }
}
