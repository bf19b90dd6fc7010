import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashToken } from '../../src/api/access/policy.js';

/** Writes an access file in which the token and the role of each user are its name. Returns its path. */
export async function writeUsers(directory: string, names = ['root', 'shop']): Promise<string> {
  const users = names.map(
    (name) => [name, { roles: [name], tokenHashes: [Buffer.from(hashToken(name)).toString('hex')] }] as const,
  );
  const roles = { shop: { read: ['shop/', 'config/public/'], write: ['shop/'] } };
  const path = join(directory, 'access.json');
  await writeFile(path, JSON.stringify({ users: Object.fromEntries(users), roles }));
  return path;
}
