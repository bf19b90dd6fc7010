import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { isExhaustive } from '../../../support/run-settings.js';
import { commandsOf } from './pages.js';
import { runSteps, stepsOf, type Rule } from './rule.js';
import { quoted } from './sandbox.js';

const guide = 'docs/from-etcd/moving-from-etcd.md';
const all = [1, 2, 3];

function connectionsFile(): string {
  const [, text] = /```yaml\n([^`]*)/.exec(readFileSync(guide, 'utf8')) ?? [];
  if (text === undefined) throw new Error(`${guide} has no connections file`);
  return text;
}

/**
 * No rule replaces a part of a command. They add what the text asks of the reader, and two clients: one at the relays, and one that was
 * overlooked at etcd's own port.
 */
const rulesFor = (etcd: string, restorer: string, fenceFlags: string): Rule[] => [
  {
    command: 'umask',
    before: `export etcd=${quoted(etcd)} restorer=${quoted(restorer)} && . test/system/linux/docs/move.sh && existing_etcd`,
  },
  { command: 'synod etcd', on: all, ready: /^replica \d+ pid /m },
  {
    command: 'migrate --connections move.yaml --dry-run',
    before: `printf %s ${quoted(connectionsFile())} > move.yaml && eventually client root 3479 endpoint health`,
    append: fenceFlags,
    prints: /^users +2$/m,
  },
  { command: '--follow', append: '; echo $? > trial.exit', ready: /importing/ },
  {
    command: 'synod status',
    before: `eventually "synod status --connections move.yaml | grep 'proven equal'"`,
    prints: /proven equal/,
  },
  {
    command: '--fence',
    before:
      'touch acknowledged-{2379,3479}; keep_writing 3479 & keep_writing 2379 & writes_continue 3479 && writes_continue 2379',
    append: `${fenceFlags} <<< ""; echo $? > fence.exit`,
    ready: /watching the fence/,
    after: "writes_continue 3479 && eventually 'grep corrupt writer-2379.log'",
  },
  { command: 'systemctl', on: all },
  {
    command: '--confirm',
    after: `eventually '[ -s fence.exit -a -s trial.exit ]' && grep -x 0 fence.exit && grep -x 0 trial.exit &&
      writes_continue 3479 && has_everything 3379`,
  },
  { command: '--abort', exitCode: 3, prints: /Synod is open/ },
  {
    command: '--snapshot',
    append: '; echo $? > back.exit',
    ready: /Synod is frozen/,
    after: `for n in 1 2 3; do on $n 'restore_etcd && start_etcd'; done;
      eventually '[ -s back.exit ]' && grep -x 0 back.exit && writes_continue 3479 && has_everything 2379`,
  },
];

describe('the recommended way of the guide', () => {
  const commands = commandsOf(guide);

  it("moves three members of Debian's etcd with TLS and users, and back, with the flag for that version", () =>
    runSteps(stepsOf(commands, rulesFor('/usr/bin/etcd', '/usr/bin/etcdctl', '--accept-auth-risk'))));

  if (isExhaustive)
    it('moves the latest etcd without a further flag', () =>
      runSteps(stepsOf(commands, rulesFor(resolve('build/go/etcd'), resolve('build/go/etcdutl'), ''))));
});
