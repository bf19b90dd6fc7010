import crc32c from 'crc-32/crc32c.js';
import { toBinaryString } from '../runtime/bytes.js';
import { changeOf, type EtcdDatabase } from './database.js';
import { TextSet } from '../runtime/text-map.js';

/** What `etcdutl snapshot status` reports, with its field names. */
export interface DatabaseStatus {
  readonly hash: number;
  readonly revision: number;
  readonly totalKey: number;
  readonly totalSize: number;
  readonly version?: string;
}

export async function statusOf(database: EtcdDatabase): Promise<DatabaseStatus> {
  const { bolt } = database;
  const keys = new TextSet();
  let hash = 0;
  let revision = 0;
  for (const name of bolt.bucketNames) {
    hash = crc32c.bstr(name, hash);
    for await (const entries of bolt.leaves(name)) {
      for (const entry of entries) {
        hash = crc32c.buf(entry.value, crc32c.buf(entry.key, hash));
        if (name !== 'key') continue;
        revision = Number(entry.key.readBigUInt64BE());
        const change = changeOf(entry);
        if (change !== undefined) keys[change.version === 0 ? 'delete' : 'add'](change.key);
      }
    }
  }
  const version = (await database.fields('meta')).get('storageVersion');
  return {
    hash: hash >>> 0,
    revision,
    totalKey: keys.size,
    totalSize: bolt.usedBytes,
    ...(version && { version: toBinaryString(version) }),
  };
}
