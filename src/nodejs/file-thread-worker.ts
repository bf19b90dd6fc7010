/** Makes the system calls of a `FileThread`, one at a time. They block only this thread. */

import * as fs from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';

/** Holds the bytes of the running read or write. */
const shared = workerData as Uint8Array;

const calls = {
  open: (path: string, flags: string | number, mode?: number) => fs.openSync(path, flags, mode),
  read: (descriptor: number, length: number, offset: number) =>
    fs.readSync(descriptor, shared, 0, length, offset),
  write: (descriptor: number, length: number, offset: number | null) =>
    fs.writeSync(descriptor, shared, 0, length, offset),
  size: (descriptor: number) => fs.fstatSync(descriptor).size,
  chmod: (descriptor: number, mode: number) => fs.fchmodSync(descriptor, mode),
  truncate: (descriptor: number, length: number) => fs.ftruncateSync(descriptor, length),
  sync: (descriptor: number) => fs.fsyncSync(descriptor),
  datasync: (descriptor: number) => fs.fdatasyncSync(descriptor),
  close: (descriptor: number) => fs.closeSync(descriptor),
  stat: (path: string) => {
    const { size, mode, dev, ino } = fs.statSync(path, { bigint: true });
    return { size: Number(size), mode: Number(mode), dev, ino };
  },
  readdir: (path: string) => fs.readdirSync(path),
  mkdir: (path: string, mode: number) => fs.mkdirSync(path, { recursive: true, mode }),
  rename: (from: string, to: string) => fs.renameSync(from, to),
  rm: (path: string, options: fs.RmOptions) => fs.rmSync(path, options),
};

export type FileCalls = typeof calls;

/** A copy of an error between threads lacks its further fields, such as `code`. */
export type FileReply = { readonly result: unknown } | { readonly error: Error; readonly fields: object };

function replyTo(name: keyof FileCalls, parameters: unknown[]): FileReply {
  try {
    return { result: Reflect.apply(calls[name], undefined, parameters) };
  } catch (error) {
    return { error: error as Error, fields: Object.fromEntries(Object.entries(error as Error)) };
  }
}

parentPort?.on('message', ([name, parameters]: [keyof FileCalls, unknown[]]) =>
  parentPort?.postMessage(replyTo(name, parameters)),
);
