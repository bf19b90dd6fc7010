import { keepaliveFor } from '../../replicated-log/snapshot-chunks.js';
import type { Clock } from '../../runtime/clock.js';
import type { SavedKeys } from '../../state/snapshot/saved-keys.js';
import { encodeWithKeys } from '../../state/snapshot/writer.js';
import type { TransferChunk } from '../snapshots/transfer.js';
import { crc32 } from '../../runtime/crc32.js';

const keepaliveMs = 1000;

/** Encodes the keys of all groups as the state of one group without history. Holds one page at a time. */
export async function* backupChunks(keys: SavedKeys, clock: Clock): AsyncGenerator<TransferChunk> {
  const { through = 0 } = keys.rest();
  // The header and the leases precede the keys, so a first pass only counts.
  let [count, sentMs] = [0, clock.now()];
  for await (const versions of keys.pages(false)) {
    count += versions.length;
    if (clock.now() - sentMs < keepaliveMs) continue;
    yield { through, chunk: keepaliveFor(0) };
    sentMs = clock.now();
  }
  let previous: TransferChunk | undefined;
  for await (const content of encodeWithKeys(keys.rest(), count, keys.pages(true))) {
    if (previous !== undefined) yield previous;
    previous = {
      through,
      chunk: { number: (previous?.chunk.number ?? -1) + 1, content, crc: crc32(content), last: false },
    };
    await clock.sleep(0);
  }
  if (previous !== undefined) yield { through, chunk: { ...previous.chunk, last: true } };
}
