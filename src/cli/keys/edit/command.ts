/** Edits a value in a file, and writes it unless the key has changed. The file is removed only when it holds nothing that the store lacks. */
import { isUtf8 } from 'node:buffer';
import { resolve } from 'node:path';
import type { Entry } from '../../../client/store/requests.js';
import { differenceLines } from '../../../runtime/difference.js';
import { call, type ClientFlags } from '../../client.js';
import { CommandFailure, toCommandFailure, wrongUsage, type ExitCode } from '../../errors.js';
import { shellWord } from '../../format.js';
import { indented } from '../../layout.js';
import { printResult, type Terminal } from '../../terminal.js';
import { conflictFailure, putIfUnchanged, type Conflict } from '../conditional-put.js';
import { presentEntry } from '../get.js';
import { checkArgument, invalidInput, isEmptyValue } from '../input.js';
import { createDraft, isUntouched, readDraft, removeDraft } from './draft.js';
import { editorCommand, runEditor } from './editor.js';

interface EditFlags extends ClientFlags {
  readonly draft?: string;
  readonly ifRevision?: number;
}

interface Edit {
  readonly key: string;
  readonly path: string;
  /** The key as it was before the editor started. */
  readonly entry: Entry | undefined;
  /** That of the value on which the draft is based. */
  readonly revision: number;
}

interface Saved {
  readonly isWritten: boolean;
  readonly revision: number;
}

const noBytes = Buffer.alloc(0);
const newline = 0x0a;
const carriageReturn = 0x0d;
/** An editor that exits sooner has probably opened its window in the background. */
const quickExitMs = 1000;

/** Most editors end each file with a newline, which would spoil a value such as a password. */
function withoutAddedNewline(draft: Buffer, before: Uint8Array): Buffer {
  if (before.at(-1) === newline || draft.at(-1) !== newline) return draft;
  const isNewDocument = before.length === 0 && draft.indexOf(newline) < draft.length - 1;
  if (isNewDocument) return draft;
  const isCrlf = draft.at(-2) === carriageReturn && before.at(-1) !== carriageReturn;
  return draft.subarray(0, isCrlf ? -2 : -1);
}

/** @throws CommandFailure, Interruption */
async function editAndSave(
  { key, path, entry, revision }: Edit,
  flags: EditFlags,
  terminal: Terminal,
): Promise<Saved | Conflict> {
  const before = entry?.bytes ?? noBytes;
  // If this process is killed, this line is all that leads to the draft.
  terminal.note(`editing ${entry === undefined ? 'a new key ' : ''}in ${path}`);
  const startedMs = performance.now();
  await runEditor(path, terminal.interrupted);
  const isQuick = performance.now() - startedMs < quickExitMs;
  const value = withoutAddedNewline(await readDraft(path), before);
  if (value.equals(before)) {
    terminal.note('the value is unchanged; nothing was written');
    if (isQuick)
      terminal.note(`"${editorCommand()}" must wait until the file is closed, as "code --wait" does`);
    return { isWritten: false, revision: entry?.revision ?? 0 };
  }
  // Users of git empty a file to cancel, and so can an editor on a full disk.
  if (isEmptyValue(value))
    throw invalidInput("the draft is empty; nothing was written; `synod put KEY ''` stores an empty value");
  const result = await call('edit', flags, terminal, (clerk, limits) =>
    putIfUnchanged({ key, value, revision }, clerk, limits),
  );
  if (result.isWritten) return result;
  const { present } = result;
  if (present !== undefined && value.equals(present.bytes))
    return { isWritten: false, revision: present.revision };
  if (present !== undefined && !flags.json) {
    const lines = indented(differenceLines(present.bytes, value));
    terminal.note(['the present value (-) differs from your draft (+):', ...lines].join('\n'));
  }
  return result;
}

function withDraft({ details }: CommandFailure, path: string, revision: number): CommandFailure {
  const purpose =
    details.kind === 'conflict' ? 'to reconcile your draft with that' : 'to continue with your draft';
  const remedy = `${purpose}, run the command with --draft ${shellWord(path)} --if-revision ${revision}`;
  return new CommandFailure({ ...details, message: `${details.message}; ${remedy}`, draft: path });
}

/** @throws CommandFailure */
async function begin(key: string, flags: EditFlags, terminal: Terminal): Promise<Edit> {
  const { draft, ifRevision } = flags;
  checkArgument(key);
  if (key === '') throw invalidInput('the key is empty');
  if (draft !== undefined && ifRevision === undefined)
    throw wrongUsage('--draft needs --if-revision with the revision on which the draft is based');
  if (draft !== undefined) await readDraft(resolve(draft));
  const entry = await call('get', flags, terminal, (clerk, limits) => presentEntry(key, clerk, limits));
  const revision = ifRevision ?? entry?.revision ?? 0;
  if (draft !== undefined) return { key, path: resolve(draft), entry, revision };
  if (revision !== (entry?.revision ?? 0))
    throw conflictFailure({ isWritten: false, expectedRevision: revision, present: entry });
  if (entry !== undefined && !isUtf8(entry.bytes))
    throw invalidInput(
      `the value is not text, so an editor could damage it; use \`synod get KEY > FILE\`, and \`synod put KEY - --if-revision ${revision} < FILE\``,
    );
  return { key, path: await createDraft(key, entry?.bytes ?? noBytes), entry, revision };
}

/** @throws CommandFailure */
export async function editCommand(key: string, flags: EditFlags, terminal: Terminal): Promise<ExitCode> {
  const edit = await begin(key, flags, terminal);
  const { path, entry, revision } = edit;
  const result = await editAndSave(edit, flags, terminal).catch(async (error: unknown) => {
    const isWorthKeeping = flags.draft !== undefined || !(await isUntouched(path, entry?.bytes ?? noBytes));
    if (isWorthKeeping) throw withDraft(toCommandFailure(error), path, revision);
    await removeDraft(path);
    throw error;
  });
  if ('present' in result) throw withDraft(conflictFailure(result), path, result.present?.revision ?? 0);
  await removeDraft(path);
  if (result.isWritten && !flags.json) terminal.note(`saved as revision ${result.revision}`);
  return printResult(terminal, flags, result);
}
