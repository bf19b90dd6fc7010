import type { SalvageReport } from '../../replica/directory/salvage.js';
import { saveSurvivors, type SavedSurvivors } from '../../backup/save-directory.js';
import { majorityOf } from '../../status/quorum.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { counted } from '../format.js';
import { requireDirectory, requireNewFile, saveFile } from '../snapshot/commands.js';
import { printJson, type Terminal } from '../terminal.js';
import { namesOf } from './members.js';

export interface SalvageFlags {
  readonly dataDir: readonly string[];
  readonly acceptLoss: number;
  readonly force?: boolean;
  readonly json?: boolean;
}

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
    terminal.out(`saved ${counted(saved.keys, 'key')} to ${file}\n`);
    terminal.note(
      'restore each replica of a new cluster from it; the new cluster will reject the old replicas:\n' +
        `  synod snapshot restore ${file} --data-dir NEW-DIRECTORY --id ID --peers 1=HOST:PORT,…`,
    );
  }
  return exitCodes.done;
}

function save(file: string, flags: SalvageFlags, terminal: Terminal): Promise<SavedSurvivors> {
  const approve = (report: SalvageReport) => {
    if (!flags.json) {
      terminal.progress('');
      terminal.out(reportText(report));
    }
    const { lostSlots } = report;
    if (lostSlots <= flags.acceptLoss) return;
    throw new CommandFailure({
      kind: 'refused',
      message: `${lostSlots} or more slots would be lost; nothing was saved. Add the directories of other replicas, or use --accept-loss ${lostSlots}`,
    });
  };
  return saveFile(file, flags, terminal, (output) => saveSurvivors(flags.dataDir, approve, output));
}

function reportText(report: SalvageReport): string {
  const { voters, missing, decidedThrough, through, lostSlots, problems } = report;
  const present = voters.length - missing.length;
  const isComplete = present >= majorityOf(voters.length) && lostSlots === 0 && problems.length === 0;
  const lines = [
    isComplete
      ? 'These directories form a majority: you can also restart their replicas and replace the lost ones.'
      : 'ACKNOWLEDGED WRITES MAY BE MISSING.',
    `  voters:           ${present} of ${voters.length} present${missing.length === 0 ? '' : `; missing: ${namesOf(missing)}`}`,
    `  decided:          ${decidedThrough < 0 ? 'nothing' : `through slot ${decidedThrough}`}`,
  ];
  if (through > decidedThrough)
    lines.push(`  taken from votes: slots ${decidedThrough + 1} to ${through}, which may have been decided`);
  lines.push(
    lostSlots === 0
      ? '  lost:             no slots known to these directories'
      : `  lost:             at least slots ${through + 1} to ${through + lostSlots}`,
  );
  return [...lines, ...problems.map((problem) => `  damage:           ${problem}`), ''].join('\n');
}
