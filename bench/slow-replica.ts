import { setTimeout as sleep } from 'node:timers/promises';
import { startReplica, type StartReplicaOptions } from '../src/index.js';
import type { Disk } from '../src/storage/disk.js';

// A replica for bench/shards.ts whose disk writes 2 MiB/s. The argument is its options as JSON.

const bytesPerMs = (2 * 1024 * 1024) / 1000;
let freeMs = 0;

const wrapDisk = (disk: Disk): Disk => ({
  ...disk,
  open: async (name, options) => {
    const file = await disk.open(name, options);
    const write = async (offset: number, bytes: Uint8Array): Promise<void> => {
      freeMs = Math.max(freeMs, performance.now()) + bytes.length / bytesPerMs;
      await sleep(freeMs - performance.now());
      await file.write(offset, bytes);
    };
    return { ...file, write };
  },
});

await startReplica({ ...(JSON.parse(process.argv[2] ?? '') as StartReplicaOptions), wrapDisk });
