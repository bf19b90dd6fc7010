/** Reads the installed unit from its files, which also works before systemd has loaded them, and while an image is built. */

import { readdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';

export const unitName = 'synod.service';

/** Returns the words of all assignments to a setting since the last empty one. */
export type UnitSettings = (name: string) => readonly string[];

const systemDirectories = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map(
  (root) => `${root}/systemd/system`,
);

/** As in systemd, an empty component of the variable stands for the usual directories. */
const unitDirectories = (): string[] =>
  (process.env['SYSTEMD_UNIT_PATH'] ?? '').split(':').flatMap((directory) => directory || systemDirectories);

/** A file hides those of its name in later directories. */
async function firstText(name: string): Promise<string> {
  for (const directory of unitDirectories()) {
    const text = await readFile(join(directory, name), 'utf8').catch(() => undefined);
    if (text !== undefined) return text;
  }
  return '';
}

async function unitText(): Promise<string> {
  const folder = `${unitName}.d`;
  const listed = await Promise.all(
    unitDirectories().map((directory) => readdir(join(directory, folder)).catch(() => [])),
  );
  const dropIns = [...new Set(listed.flat())].filter((name) => name.endsWith('.conf')).sort();
  const texts = await Promise.all([unitName, ...dropIns.map((name) => join(folder, name))].map(firstText));
  return texts.join('\n').replaceAll('\\\n', ' ');
}

/** Returns undefined unless the unit starts a replica with this configuration file. */
export async function unitFor(configFile: string): Promise<UnitSettings | undefined> {
  const settings = new Map<string, string[]>();
  for (const [, name = '', value = ''] of (await unitText()).matchAll(/^[ \t]*(\w+)[ \t]*=(.*)$/gm)) {
    const words = value.match(/(?:"[^"]*"|'[^']*'|\S)+/g)?.map((word) => word.replaceAll(/["']/g, ''));
    settings.set(name, words === undefined ? [] : [...(settings.get(name) ?? []), ...words]);
  }
  const unit: UnitSettings = (name) => settings.get(name) ?? [];
  const usesFile = unit('ExecStart').some((word) => word.replace(/^--config=/, '') === resolve(configFile));
  return usesFile ? unit : undefined;
}
