/**
 * Node.js runs all file operations of a process on four threads, and the log needs one of them for each write. A mount that hangs would
 * soon block them all. So the trail and the backup directory each have a thread of their own, and take none of those four. Calls run one
 * at a time, in their order. Each caller waits for its call, which bounds the queue.
 */

import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Files, OpenFile } from '../runtime/files.js';
import type { FileCalls, FileReply } from './file-thread-worker.js';
import { blockingThreads } from './forced-exit.js';

type Call = <Name extends keyof FileCalls>(
  name: Name,
  ...parameters: Parameters<FileCalls[Name]>
) => Promise<ReturnType<FileCalls[Name]>>;

/** Runs a step when all earlier ones have ended. Only the running step may use the shared bytes. */
type InTurn = <Value>(step: (call: Call, shared: Uint8Array) => Promise<Value>) => Promise<Value>;

const sharedBytes = 512 * 1024;

export class ThreadFile implements OpenFile {
  /** The methods read it in their turn, so that no call reaches the next file that gets this number. */
  #descriptor: number;

  constructor(
    descriptor: number,
    private readonly inTurn: InTurn,
  ) {
    this.#descriptor = descriptor;
  }

  async read(into: Buffer, start: number, length: number, offset: number): Promise<{ bytesRead: number }> {
    let bytesRead = 0;
    while (bytesRead < length) {
      const count = await this.inTurn(async (call, shared) => {
        const wanted = Math.min(length - bytesRead, shared.length);
        const got = await call('read', this.#descriptor, wanted, offset + bytesRead);
        into.set(shared.subarray(0, got), start + bytesRead);
        return got;
      });
      if (count === 0) break;
      bytesRead += count;
    }
    return { bytesRead };
  }

  /** It can write fewer bytes. @param offset null for the position of the file */
  write(
    bytes: Uint8Array,
    start: number,
    length: number,
    offset: number | null,
  ): Promise<{ bytesWritten: number }> {
    return this.inTurn(async (call, shared) => {
      const part = bytes.subarray(start, start + Math.min(length, shared.length));
      shared.set(part);
      return { bytesWritten: await call('write', this.#descriptor, part.length, offset) };
    });
  }

  async appendFile(bytes: Uint8Array): Promise<void> {
    for (let done = 0; done < bytes.length;)
      done += (await this.write(bytes, done, bytes.length - done, null)).bytesWritten;
  }

  async stat(): Promise<{ size: number }> {
    return { size: await this.inTurn((call) => call('size', this.#descriptor)) };
  }

  chmod(mode: number): Promise<void> {
    return this.inTurn((call) => call('chmod', this.#descriptor, mode));
  }

  truncate(length: number): Promise<void> {
    return this.inTurn((call) => call('truncate', this.#descriptor, length));
  }

  sync(): Promise<void> {
    return this.inTurn((call) => call('sync', this.#descriptor));
  }

  datasync(): Promise<void> {
    return this.inTurn((call) => call('datasync', this.#descriptor));
  }

  close(): Promise<void> {
    return this.inTurn(async (call) => {
      const descriptor = this.#descriptor;
      this.#descriptor = -1;
      if (descriptor >= 0) await call('close', descriptor);
    });
  }
}

export class FileThread implements Files {
  readonly #shared = new Uint8Array(new SharedArrayBuffer(sharedBytes));
  /** It starts with the first call. If it fails to, that call fails, and the next one tries again. */
  #worker: Worker | undefined;
  #lastStep: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  readonly open = async (path: string, flags: string | number = 'r', mode?: number): Promise<ThreadFile> =>
    new ThreadFile(await this.#inTurn((call) => call('open', path, flags, mode)), this.#inTurn);

  readonly stat = (path: string): Promise<ReturnType<FileCalls['stat']>> =>
    this.#inTurn((call) => call('stat', path));

  readonly readdir = (path: string): Promise<string[]> => this.#inTurn((call) => call('readdir', path));

  /** Returns the first directory that it has created. */
  readonly mkdir = (path: string, { mode }: { readonly mode: number }): Promise<string | undefined> =>
    this.#inTurn((call) => call('mkdir', path, mode));

  readonly rename: Files['rename'] = (from, to) => this.#inTurn((call) => call('rename', from, to));

  readonly rm: Files['rm'] = (path, options) => this.#inTurn((call) => call('rm', path, options));

  /** Ends the thread after the pending calls, for which it does not wait. A later call gets a thread for its duration. */
  close(): void {
    this.#isClosed = true;
    void this.#inTurn(() => Promise.resolve());
  }

  readonly #inTurn: InTurn = (step) => {
    const result = this.#lastStep.then(() => step(this.#call, this.#shared));
    this.#lastStep = result.catch(() => undefined).then(() => (this.#isClosed ? this.#stop() : undefined));
    return result;
  };

  readonly #call: Call = async (name, ...parameters) => {
    const worker = (this.#worker ??= this.#start());
    worker.ref();
    blockingThreads.add(worker);
    try {
      worker.postMessage([name, parameters]);
      const [reply] = (await once(worker, 'message')) as [FileReply];
      if ('error' in reply) throw Object.assign(reply.error, reply.fields);
      return reply.result as ReturnType<FileCalls[typeof name]>;
    } finally {
      blockingThreads.delete(worker);
      worker.unref();
    }
  };

  #start(): Worker {
    const worker = new Worker(new URL('file-thread-worker.js', import.meta.url), {
      workerData: this.#shared,
      // The flags of the process, such as --input-type, need not suit a worker.
      execArgv: [],
      env: {},
      // Open files outlive the thread, so that their numbers stay theirs.
      trackUnmanagedFds: false,
      // The default would reserve addresses that a state file needs under `ulimit -v`.
      resourceLimits: { codeRangeSizeMb: 4, maxYoungGenerationSizeMb: 1 },
    });
    return worker.on('error', () => (this.#worker = undefined));
  }

  async #stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }
}
