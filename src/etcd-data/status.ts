import crc32c from 'crc-32/crc32c.js';
import { toBinaryString } from '../runtime/bytes.js';
import type { EtcdDatabase } from './database.js';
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
  let [hash, revision] = [0, 0];
  for (const name of bolt.bucketNames) {
    hash = crc32c.bstr(name, hash);
    for await (const { key, value } of bolt.entries(name)) {
      hash = crc32c.buf(value, crc32c.buf(key, hash));
      if (name === 'key') revision = Number(key.readBigUInt64BE());
    }
  }
  const keys = new TextSet();
  for await (const { key, version } of database.changes()) keys[version === 0 ? 'delete' : 'add'](key);
  const version = (await database.fields('meta')).get('storageVersion');
  return {
    hash: hash >>> 0,
    revision,
    totalKey: keys.size,
    totalSize: bolt.usedBytes,
    ...(version && { version: toBinaryString(version) }),
  };
}
