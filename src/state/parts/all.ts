import type { Command } from '../operation.js';
import { firstRevisionPart } from './first-revision.js';
import { importPart } from './import.js';
import { keysPart } from './keys.js';
import { limitsPart } from './limits.js';
import { membersPart } from './members.js';
import type { Rules, Commands, Rule, WireKind } from './part.js';
import { quotasPart } from './quotas.js';
import { requestsPart } from './requests.js';
import { sessionsPart } from './sessions.js';
import { shardsPart } from './shards.js';
import { usersPart } from './users.js';
import { versionPart } from './version.js';

const parts = [
  keysPart,
  sessionsPart,
  membersPart,
  limitsPart,
  quotasPart,
  usersPart,
  importPart,
  shardsPart,
  versionPart,
  firstRevisionPart,
  requestsPart,
];

const rules: Rules<keyof Commands> = {
  ...keysPart.rules,
  ...sessionsPart.rules,
  ...membersPart.rules,
  ...limitsPart.rules,
  ...quotasPart.rules,
  ...usersPart.rules,
  ...importPart.rules,
  ...shardsPart.rules,
  ...versionPart.rules,
  ...firstRevisionPart.rules,
  ...requestsPart.rules,
};

export const ruleOf = <Kind extends keyof Commands>(kind: Kind): Rule<Commands[Kind]> => rules[kind];

/** Returns undefined if no part has this kind of command. */
export function commandFromWire(kind: WireKind): Command | undefined {
  let command: Command | undefined;
  for (const part of parts) command ??= part.fromWire(kind);
  return command;
}
