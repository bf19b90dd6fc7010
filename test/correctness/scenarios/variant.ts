import { join } from 'node:path';
import type { StartReplicaOptions } from '../../../src/index.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { isExhaustive } from '../../support/run-settings.js';

const disk = process.env['SYNOD_DISK'] ?? 'none';
const engine = process.env['SYNOD_ENGINE'] ?? '';
const reads = process.env['SYNOD_READS'] ?? 'barrier';
if (disk !== 'none' && disk !== 'real') throw new RangeError(`SYNOD_DISK is "${disk}"; write real or none`);
if (reads !== 'barrier' && reads !== 'log') {
  throw new RangeError(`SYNOD_READS is "${reads}"; write barrier or log`);
}

if (engine !== '' && engine !== 'paxos' && engine !== 'omnipaxos') {
  throw new RangeError(`SYNOD_ENGINE is "${engine}"; write paxos or omnipaxos`);
}

const defaultEngines: readonly EngineName[] = isExhaustive ? ['omnipaxos', 'paxos'] : ['omnipaxos'];

/** The engines on which the suite `durability` runs. */
export const engines: readonly EngineName[] = engine === '' ? defaultEngines : [engine];

/** How servers read in this run. */
export const readOptions: Pick<StartReplicaOptions, 'reads'> = { reads };

/** The data directory of a server, inside the directory of its cluster. Servers run in memory unless SYNOD_DISK=real. */
export const diskOptions = (directory: string, server: number): Pick<StartReplicaOptions, 'dataDirectory'> =>
  disk === 'real' ? { dataDirectory: join(directory, String(server)) } : {};
