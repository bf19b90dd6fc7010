import { fileURLToPath } from 'node:url';
import { addCell } from '../report.js';
import { ailments } from '../sick-member/ailments.js';
import { outputOf } from '../systems/workspace.js';
import { note, type Run, type Subject } from './run.js';

const program = fileURLToPath(new URL('../sick-member.js', import.meta.url));

/** The end of `unshare` ends all processes in its namespace. A private /run keeps the names of the network namespaces apart. */
const isolation = [
  ...['-rmnp', '--kill-child', '--mount-proc', 'sh', '-c'],
  ...['mount -t tmpfs tmpfs /run && ip link set lo up && exec "$@"', '-'],
];

/** Each row gets new clusters. Their load is light, so both run at the same time. */
export async function measureSickMembers({ workspace, subjects, directory, scale }: Run): Promise<void> {
  for (const [name, { title }] of Object.entries(ailments))
    for (const role of ['leader', 'follower']) {
      const measure = async (subject: Subject): Promise<string> => {
        const words = [
          name,
          role,
          directory,
          String(scale),
          ...(subject.checkout === undefined ? [] : [subject.checkout]),
        ];
        const child = workspace.spawn('unshare', [...isolation, process.execPath, program, ...words]);
        const cell = (await outputOf(child)).trim();
        addCell(subject, 'One sick member: p99 at the others, ms', `${title}: ${role}`, cell);
        return cell;
      };
      note(`sick-member ${name} ${role}: ${(await Promise.all(subjects.map(measure))).join(' / ')}`);
    }
}
