import type { Forward, ForwardAnswer } from '../../engines/primary-backup/messages.js';
import type { View } from '../../engines/primary-backup/view-state-machine.js';
import { commandsText, nameOf, only, subject, type MessageNote, type Note } from './words.js';

export const primaryBackupColumns = ['View', 'Role', 'Applied'];

const rules = {
  write:
    'The primary applies a write only after the backup has it. Either of them can then fail without data loss.',
  read: 'The primary checks with the backup before it serves a read, because the backup may have replaced it.',
  view: 'The view service replaces a server whose pings stop. Only the backup can become the next primary, because only it has the data.',
  role: 'A server receives the view in the response to its ping. Until then it acts in its old role.',
};

export function forwardNote({ slot, commands }: Forward): MessageNote {
  if (commands.length === 0)
    return {
      topic: 'reads',
      label: 'Forward',
      content: 'it asks whether it is still the primary',
      why: rules.read,
    };
  return {
    topic: 'agreement',
    label: 'Forward',
    content: `${commandsText(commands)} for slot ${slot}`,
    slots: only(slot),
    why: rules.write,
  };
}

export function forwardAnswerNote(forward: Forward, answer: ForwardAnswer): MessageNote {
  const request = forwardNote(forward);
  switch (answer.kind) {
    case 'acknowledged':
      return {
        ...request,
        label: 'Acknowledged',
        content: `it is the backup in view ${forward.senderView.viewNumber}`,
      };
    case 'not-ready':
      return { ...request, label: 'NotReady', content: 'it lacks the view or the state' };
    case 'stale':
      return { ...request, label: 'Stale', content: `it is in view ${answer.viewNumber}` };
  }
}

/** @param view has a role if a server reports it, and none if the view service does */
export function viewNote(
  host: string,
  { viewNumber, primary, backup, role }: View & { readonly role?: string },
): Note {
  const label = `view ${viewNumber}`;
  const common = { topic: 'leaders', mark: 'local', label } as const;
  if (role === undefined) {
    const text = `The view service starts ${label}: ${nameOf(primary ?? 'no server')} is the primary, and ${nameOf(backup ?? 'no server')} is the backup.`;
    return { ...common, text, why: rules.view };
  }
  const cells = [
    { column: 'View', text: String(viewNumber) },
    { column: 'Role', text: role },
  ];
  return {
    ...common,
    text: `${subject(host)} enters ${label} with the role ${role}.`,
    why: rules.role,
    cells,
  };
}
