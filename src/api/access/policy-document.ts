import { z } from 'zod';
import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import { KeySet } from '../../state/auth/key-set.js';
import { Policy, type User } from './policy.js';

/** The role with all rights. It is built in, as in etcd. */
const rootRole = 'root';

/** A prefix, or one key, or the keys from `key` up to `rangeEnd`. */
const keys = z.union(
  [z.string(), z.strictObject({ key: z.string().min(1), rangeEnd: z.string().min(1).optional() })],
  {
    error: 'expected a prefix, or {"key": KEY}, or {"key": KEY, "rangeEnd": KEY}',
  },
);
const role = z.strictObject({ read: z.array(keys).default([]), write: z.array(keys).default([]) });
const tokenHash = z.string().regex(/^[0-9a-f]{64}$/, {
  error: 'expected the SHA-256 hash of a token: 64 lowercase hexadecimal digits',
});
const user = z.strictObject({ roles: z.array(z.string()), tokenHashes: z.array(tokenHash).default([]) });

const document = z
  .strictObject({
    users: z.record(z.string().min(1), user),
    roles: z.record(z.string().min(1), role).default({}),
    compact: z.enum(['root', 'writers'], { error: 'expected "root" or "writers"' }).default('root'),
  })
  .superRefine(({ users, roles }, context) => {
    const problem = (path: (string | number)[], message: string) =>
      context.addIssue({ code: 'custom', path, message });
    if (Object.hasOwn(roles, rootRole))
      problem(['roles', rootRole], 'the role is built in; choose another name');
    const owners = new Map<string, string>();
    for (const [name, { roles: held, tokenHashes }] of Object.entries(users)) {
      for (const [index, heldRole] of held.entries()) {
        if (heldRole !== rootRole && !Object.hasOwn(roles, heldRole))
          problem(['users', name, 'roles', index], `role ${JSON.stringify(heldRole)} does not exist`);
      }
      for (const [index, hash] of tokenHashes.entries()) {
        const owner = owners.get(hash);
        if (owner !== undefined)
          problem(['users', name, 'tokenHashes', index], `user ${JSON.stringify(owner)} has the same token`);
        owners.set(hash, name);
      }
    }
  });

type KeysDocument = z.infer<typeof keys>;

interface Role {
  readonly read: readonly KeyRange[];
  readonly write: readonly KeyRange[];
  /** May save snapshots of the whole state. */
  readonly isAdmin: boolean;
}

const toBytes = (text: string): string => Buffer.from(text).toString('latin1');

const toRange = (range: KeysDocument): KeyRange => {
  if (typeof range === 'string') return withPrefix(toBytes(range));
  const { key, rangeEnd } = range;
  return rangeEnd === undefined ? oneKey(toBytes(key)) : { key: toBytes(key), end: toBytes(rangeEnd) };
};

const everything: Role = { read: [withPrefix('')], write: [withPrefix('')], isAdmin: true };

/**
 * Parses the text of an access file.
 * @throws Error that names the path of each problem within the file. It contains no values, which could be tokens.
 */
export function parsePolicy(text: string): Policy {
  const { users, roles, compact } = checked(parseJson(text));
  const permissions = new Map<string, Role>([[rootRole, everything]]);
  for (const [name, { read, write }] of Object.entries(roles))
    permissions.set(name, { read: read.map(toRange), write: write.map(toRange), isAdmin: false });
  return new Policy(
    Object.entries(users).map(([name, { roles: held, tokenHashes }]): User => {
      const granted = held.flatMap((heldRole) => permissions.get(heldRole) ?? []);
      return {
        name,
        tokenHashes: tokenHashes.map((hash) => Buffer.from(hash, 'hex')),
        read: new KeySet(granted.flatMap(({ read }) => read)),
        write: new KeySet(granted.flatMap(({ write }) => write)),
        isAdmin: granted.some(({ isAdmin }) => isAdmin),
        mayCompact: compact === 'writers' && granted.some(({ write }) => write.length > 0),
      };
    }),
  );
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The message of the parser repeats a part of the text.
    throw new Error('it is not valid JSON');
  }
}

function checked(value: unknown): z.infer<typeof document> {
  const parsed = document.safeParse(value);
  if (parsed.success) return parsed.data;
  const problems = parsed.error.issues.map(({ path, message }) =>
    path.length === 0 ? message : `${z.core.toDotPath(path)}: ${message}`,
  );
  throw new Error(problems.join('; '));
}
