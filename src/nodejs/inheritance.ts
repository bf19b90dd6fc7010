/**
 * What this process has got from its caller, for a program that it runs in the caller's place. Node.js changes much of that: it closes
 * further descriptors on exec, resets signals, and decodes the variables as UTF-8.
 */
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { toBinaryString } from '../runtime/bytes.js';
import { ignoresHangup } from './process-defaults.js';

export interface Inheritance {
  /** The open descriptors beyond the standard streams. */
  readonly descriptors: readonly number[];
  /** Each as `NAME=VALUE`, in a binary string. */
  readonly environment: readonly string[];
  readonly ignoredSignals: readonly number[];
  readonly blockedSignals: readonly number[];
}

let recordedDescriptors: readonly number[] = [];

/** Must be called before the process opens anything. */
export function recordDescriptors(): void {
  const open = descriptorsOf(process.pid);
  const ofParent = new Set(descriptorsOf(process.ppid).map(({ target }) => target));
  // An event loop has objects without a file, and both ends of some pipes. The job server of make has too, but make holds it.
  const isOfNode = ({ target, mode }: Descriptor): boolean => {
    if (!target.startsWith('pipe:')) return target.startsWith('anon_inode:');
    return !ofParent.has(target) && open.some((other) => other.target === target && other.mode !== mode);
  };
  recordedDescriptors = open.filter((each) => each.number > 2 && !isOfNode(each)).map(({ number }) => number);
}

interface Descriptor {
  readonly number: number;
  readonly target: string;
  /** Shows whether it is open for reading or for writing. */
  readonly mode: number;
}

/** Only Linux has /proc, and it hides the processes of other users. */
function ifReadable<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function descriptorsOf(pid: number): Descriptor[] {
  const folder = `/proc/${pid}/fd`;
  const describe = (name: string): Descriptor => ({
    number: Number(name),
    target: readlinkSync(`${folder}/${name}`),
    mode: lstatSync(`${folder}/${name}`).mode,
  });
  // The list includes the descriptor that has read it, which is closed by now.
  const names = ifReadable(() => readdirSync(folder)) ?? [];
  return names.flatMap((name) => ifReadable(() => describe(name)) ?? []);
}

/** The variables in which the launcher reports what its shell and Node.js lose. */
const ofLauncher = /^SYNOD_(CALLER_\w+|NOHUP)=/;

function environment(): string[] {
  const reported = process.env['SYNOD_CALLER_VARIABLES'];
  const block = reported
    ? Buffer.from(reported, 'base64')
    : ifReadable(() => readFileSync('/proc/self/environ'));
  const variables =
    block === undefined
      ? Object.entries(process.env).map(([name, value]) => toBinaryString(Buffer.from(`${name}=${value}`)))
      : toBinaryString(block).split('\0');
  return variables.filter((variable) => variable !== '' && !ofLauncher.test(variable));
}

/** The standard signals in a line that the launcher has copied from /proc/self/status. */
function reportedSignals(field: 'SigIgn' | 'SigBlk'): number[] {
  const lines = (process.env['SYNOD_CALLER_SIGNALS'] ?? '').split('\n');
  const line = lines.find((each) => each.startsWith(field)) ?? '';
  const mask = Number.parseInt(line.slice(-8), 16);
  const signals = Array.from({ length: 31 }, (_, bit) => bit + 1);
  return signals.filter((signal) => ((mask >>> (signal - 1)) & 1) === 1);
}

export const inheritance = (): Inheritance => ({
  descriptors: recordedDescriptors,
  environment: environment(),
  ignoredSignals: [...reportedSignals('SigIgn'), ...(ignoresHangup() ? [constants.signals.SIGHUP] : [])],
  blockedSignals: reportedSignals('SigBlk'),
});
