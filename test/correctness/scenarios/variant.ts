import { join } from 'node:path';
import type { StartReplicaOptions } from '../../../src/index.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import type { Random } from '../../../src/runtime/random.js';
import { heads } from './random-choices.js';
import { isExhaustive, randomFor } from './report.js';

/** Undefined if the variable is not set. */
function choiceIn<Choice extends string>(variable: string, choices: readonly Choice[]): Choice | undefined {
  const text = process.env[variable] ?? '';
  const chosen = choices.find((choice) => choice === text);
  if (text !== '' && chosen === undefined)
    throw new RangeError(`${variable} is "${text}"; write ${choices.join(' or ')}`);
  return chosen;
}

const givenDisk = choiceIn('SYNOD_DISK', ['real', 'none']);
const givenEngine = choiceIn('SYNOD_ENGINE', ['paxos', 'omnipaxos']);
const givenReads = choiceIn('SYNOD_READS', ['barrier', 'log']);

const defaultEngines: readonly EngineName[] = isExhaustive ? ['omnipaxos', 'paxos'] : ['omnipaxos'];

/** The engines for a scenario whose subject differs between them. */
export const engines: readonly EngineName[] = givenEngine === undefined ? defaultEngines : [givenEngine];

/** The engine for a scenario whose subject both share. In the full form, the seed and the title select it. */
export function engineFor(title: string): EngineName {
  if (givenEngine !== undefined) return givenEngine;
  return isExhaustive && heads(randomFor(`the engine of ${title}`)) ? 'paxos' : 'omnipaxos';
}

/** How servers read. */
export const readOptions: Pick<StartReplicaOptions, 'reads'> = { reads: givenReads ?? 'barrier' };

/** The data directory of a server, inside the directory of its cluster. Servers run in memory unless SYNOD_DISK=real. */
export const diskOptions = (
  directory: string,
  server: number,
  hasDisk = givenDisk === 'real',
): Pick<StartReplicaOptions, 'dataDirectory'> =>
  hasDisk ? { dataDirectory: join(directory, String(server)) } : {};

/** Whether the servers of a scenario have disks. Unless SYNOD_DISK decides, half of the scenarios in full form do. */
export function drawDisk(random: Random): boolean {
  const hasDisk = givenDisk === undefined ? isExhaustive && heads(random) : givenDisk === 'real';
  if (hasDisk) console.log('  with disks');
  return hasDisk;
}

/** How the servers of a scenario read. Unless SYNOD_READS decides, half of the scenarios in full form read through the log. */
export function drawReads(random: Random): Pick<StartReplicaOptions, 'reads'> {
  const usesLog = givenReads === undefined ? isExhaustive && heads(random) : givenReads === 'log';
  if (usesLog) console.log('  with reads through the log');
  return { reads: usesLog ? 'log' : 'barrier' };
}
