import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { isTestedLine } from '../../nodejs/v8-flags.js';
import { seedReply, type SeedReply, type SeedRequest, type SeedRunner } from './request.js';

const workerPath = fileURLToPath(new URL('./worker.js', import.meta.url));

/** Simulations create many errors and short-lived objects. Short stack traces and a large young generation make them cheaper. */
const workerFlags = ['--stack-trace-limit=4', '--min-semi-space-size=64', '--max-semi-space-size=64'];
/** Far above the duration of any seed. */
const seedLimitMs = 600_000;
const stderrLimit = 8192;

/** Name of the check that fails when a worker process crashes. */
export const processLivesCheck = 'the process lives';

export interface SeedProcessOptions {
  /** Whether the worker inherits standard output, for traces. */
  readonly printsTrace: boolean;
  /** Script of the worker process. Default: the simulator. */
  readonly path?: string;
}

/** Simulates seeds in a worker process, which is replaced after a crash. */
export class SeedProcess implements SeedRunner {
  readonly #options: SeedProcessOptions;
  #worker: ChildProcess | undefined;
  #stderr = '';
  #isClosed = false;

  constructor(options: SeedProcessOptions) {
    this.#options = options;
  }

  async run(request: SeedRequest, limitMs = seedLimitMs): Promise<SeedReply | undefined> {
    if (this.#isClosed) return undefined;
    const reply = await this.#request((this.#worker ??= this.#start()), request, limitMs);
    if (this.#isClosing()) return undefined;
    if (typeof reply !== 'string') return reply;
    this.#worker = undefined;
    return crashReply(request, reply, this.#stderr);
  }

  close(): void {
    this.#isClosed = true;
    // Safe, because workers have no state beyond the current seed.
    this.#worker?.kill('SIGKILL');
  }

  #isClosing(): boolean {
    return this.#isClosed;
  }

  #start(): ChildProcess {
    const { path = workerPath, printsTrace } = this.#options;
    // Detached, so that Ctrl-C does not reach the worker and count as a crash.
    const worker = fork(path, {
      detached: true,
      execArgv: isTestedLine ? workerFlags : [],
      stdio: ['ignore', printsTrace ? 'inherit' : 'ignore', 'pipe', 'ipc'],
    });
    this.#stderr = '';
    worker.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-stderrLimit);
    });
    return worker;
  }

  /** Resolves to the reply, or to a description of the exit if the worker crashes first. */
  #request(worker: ChildProcess, request: SeedRequest, limitMs: number): Promise<SeedReply | string> {
    return new Promise((resolve) => {
      let end = (how: string): string => how;
      const limit = setTimeout(() => {
        end = () => `timed out after ${limitMs / 1000} s of real time`;
        worker.kill('SIGKILL');
      }, limitMs);
      const settle = (reply: SeedReply | string) => {
        clearTimeout(limit);
        worker.off('message', answered).off('close', closed).off('error', failed);
        resolve(reply);
      };
      const answered = (message: unknown) => settle(seedReply.parse(message));
      const closed = (code: number | null, signal: string | null) =>
        settle(end(signal === null ? `exited with code ${code ?? 'unknown'}` : `was killed by ${signal}`));
      const failed = (error: Error) => {
        if (worker.pid === undefined) settle(`failed to start: ${error.message}`);
      };
      worker.on('message', answered).on('close', closed).on('error', failed);
      // An error of `send` is followed by `close`.
      worker.send(request, () => undefined);
    });
  }
}

/** Reports a crash of the worker as a failed seed. */
function crashReply({ engine, seed }: SeedRequest, exit: string, stderr: string): SeedReply {
  const reason = /^ *(?:Uncaught )?(\w*Error\b.*)/m.exec(stderr)?.[1];
  const message = `the process ${exit}${reason === undefined ? '' : `: ${reason}`}`;
  return {
    result: {
      engine,
      seed,
      verdict: { kind: 'failed', check: processLivesCheck, message, atMs: 0 },
      traceHash: '',
      steps: 0,
      simulatedMs: 0,
      tally: {},
      clients: 0,
      faultsDrawn: 0,
    },
    violation: null,
    stderr,
  };
}

/** Distributes seeds over several runners. */
export class SeedPool {
  readonly #runners: readonly SeedRunner[];

  constructor(runners: readonly SeedRunner[]) {
    this.#runners = runners;
  }

  /**
   * Resolves to true when all seeds are simulated, or to false once the pool is closed.
   * @param onDone called for each seed in order of completion
   */
  async runAll(
    requests: Iterable<SeedRequest>,
    onDone: (request: SeedRequest, reply: SeedReply) => void,
  ): Promise<boolean> {
    const queue = requests[Symbol.iterator]();
    const lane = async (runner: SeedRunner): Promise<boolean> => {
      for (let next = queue.next(); next.done !== true; next = queue.next()) {
        const reply = await runner.run(next.value);
        if (reply === undefined) return false;
        onDone(next.value, reply);
      }
      return true;
    };
    const results = await Promise.all(this.#runners.map(lane));
    return results.every((isComplete) => isComplete);
  }

  /** A runner for single seeds, while `runAll` is not active. */
  get idle(): SeedRunner {
    const [first] = this.#runners;
    if (first === undefined) throw new RangeError('a pool of seeds needs at least one runner');
    return first;
  }

  close(): void {
    for (const runner of this.#runners) runner.close();
  }
}
