import { saveSurvivors, type SavedSurvivors } from '../../server/directory-snapshot.js';
import type { SalvageReport } from '../../replica/directory/salvage.js';
import { majorityOf } from '../../status/quorum.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { progressOf, requireDirectory, requireNewFile } from '../snapshot/commands.js';
import { interruptedSave, restoreFailure } from '../snapshot/failure.js';
import { printJson, type Terminal } from '../terminal.js';
import type { SalvageFlags } from './definition.js';
import { namesOf } from './members.js';

/** Saves what is left of a cluster that has lost its majority. @throws CommandFailure */
export async function salvageCommand(
  file: string,
  flags: SalvageFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  await requireNewFile(file, flags);
  for (const directory of flags.dataDir) await requireDirectory(directory);
  const saved = await save(file, flags, terminal);
  if (flags.json) printJson(terminal, { file, ...saved });
  else {
    terminal.out(`saved ${saved.keys} ${saved.keys === 1 ? 'key' : 'keys'} to ${file}\n`);
    terminal.note(
      'create each replica of a new cluster from it; the old replicas are refused if they return:\n' +
        `  synod snapshot restore ${file} --data-dir NEW-DIRECTORY --id ID --peers 1=HOST:PORT,…`,
    );
  }
  return exitCodes.done;
}

async function save(file: string, flags: SalvageFlags, terminal: Terminal): Promise<SavedSurvivors> {
  const progress = progressOf('saved', flags, terminal);
  const approve = (report: SalvageReport) => {
    if (!flags.json) terminal.out(reportText(report));
    const { lostSlots } = report;
    if (lostSlots <= flags.acceptLoss) return;
    throw new CommandFailure({
      kind: 'refused',
      message: `${lostSlots} or more slots would be lost; nothing was saved. Add the directories of other replicas, or --accept-loss ${lostSlots}`,
    });
  };
  try {
    const output = { path: file, signal: terminal.interrupted, onProgress: progress.show };
    return await saveSurvivors(flags.dataDir, approve, output);
  } catch (error) {
    throw terminal.interrupted.aborted ? interruptedSave() : restoreFailure(error, file);
  } finally {
    progress.end();
  }
}

function reportText(report: SalvageReport): string {
  const { voters, missing, decidedThrough, through, lostSlots, problems } = report;
  const present = voters.length - missing.length;
  const isComplete = present >= majorityOf(voters.length) && lostSlots === 0 && problems.length === 0;
  const lines = [
    isComplete
      ? 'These directories are a majority: their replicas can also start again, and replace the lost ones.'
      : 'WRITES THAT WERE ACKNOWLEDGED MAY BE MISSING.',
    `  voters:           ${present} of ${voters.length} here${missing.length === 0 ? '' : `; missing: ${namesOf(missing)}`}`,
    `  decided:          ${decidedThrough < 0 ? 'nothing' : `through slot ${decidedThrough}`}`,
  ];
  if (through > decidedThrough)
    lines.push(`  taken from votes: slots ${decidedThrough + 1} to ${through}, which may have been decided`);
  lines.push(
    lostSlots === 0
      ? '  lost:             no slot that these directories have a record of'
      : `  lost:             at least slots ${through + 1} to ${through + lostSlots}`,
  );
  return [...lines, ...problems.map((problem) => `  damage:           ${problem}`), ''].join('\n');
}
