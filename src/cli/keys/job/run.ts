import { fork, type StdioOptions } from 'node:child_process';
import { isatty } from 'node:tty';
import type { Lock } from '../../../client/recipes/lock.js';
import { descendantGroups } from '../../../nodejs/descendants.js';
import { inheritance, type Inheritance } from '../../../nodejs/inheritance.js';
import { signalGroup } from '../../../nodejs/job-control.js';
import { ignoresHangup } from '../../../nodejs/process-defaults.js';
import { errorMessage } from '../../../runtime/errors.js';
import { exitCodes, signalExitCode } from '../../errors.js';
import type { Terminal } from '../../terminal.js';
import { checkIntervalMs, machineMs, type FromGuard, type JobEnd, type ToGuard } from './messages.js';

const passedSignals = (): NodeJS.Signals[] => [
  ...(['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGCONT', 'SIGWINCH', 'SIGUSR1', 'SIGUSR2', 'SIGALRM'] as const),
  ...(ignoresHangup() ? [] : (['SIGHUP'] as const)),
];

/** Calls `pass` with the signals of this process, until the result is called. */
function passSignals(pass: (signal: NodeJS.Signals) => void): () => void {
  const suspend = (): void => {
    pass('SIGTSTP');
    // Without a listener, the signal stops this process, unless it has no shell that could continue it.
    process.off('SIGTSTP', suspend).kill(process.pid, 'SIGTSTP');
    process.on('SIGTSTP', suspend);
    pass('SIGCONT');
  };
  for (const signal of passedSignals()) process.on(signal, pass);
  process.on('SIGTSTP', suspend);
  return () => {
    for (const signal of passedSignals()) process.off(signal, pass);
    process.off('SIGTSTP', suspend);
  };
}

/** Gives the guard each descriptor under its own number, and the channel under the first that is free. */
function descriptorsOfGuard({ descriptors }: Inheritance, terminal: Terminal): StdioOptions {
  const passed = new Set([1, 2, ...descriptors]);
  // In a script of `synod shell`, standard input has the next commands.
  if (terminal.sharedClerks === undefined || isatty(0)) passed.add(0);
  const length = Math.max(...passed) + 2;
  const stdio = Array.from({ length }, (_, number): number | 'ignore' | 'ipc' =>
    passed.has(number) ? number : 'ignore',
  );
  return stdio.with(stdio.indexOf('ignore', 3), 'ipc');
}

function withFence(inherited: Inheritance, { fence }: Lock): Inheritance {
  const others = inherited.environment.filter((variable) => !variable.startsWith('SYNOD_FENCE='));
  return { ...inherited, environment: [...others, `SYNOD_FENCE=${fence}`] };
}

/** Runs a program below a guard, and resolves when its whole process group has ended. */
export async function runJob(
  words: readonly string[],
  lock: Lock,
  ttlMs: number,
  terminal: Terminal,
): Promise<JobEnd> {
  const inherited = withFence(inheritance(), lock);
  terminal.shareOutput?.();
  const guard = fork(new URL('./guard.js', import.meta.url), {
    execArgv: [],
    env: { ...process.env, NODE_OPTIONS: '' },
    stdio: descriptorsOfGuard(inherited, terminal),
  });
  /** False while a guard that is stopped leaves its channel full. */
  let hasRoom = true;
  const send = (message: ToGuard): void => {
    // The callback also takes the error if the guard has died.
    hasRoom = guard.send(message, () => (hasRoom = true));
  };
  const heldUntilMs = (): number => machineMs() + lock.remainingMs;
  const { promise, resolve } = Promise.withResolvers<JobEnd>();
  let group: number | undefined;
  const kill = (): void => {
    if (group === undefined || guard.pid === undefined) return;
    for (const each of descendantGroups(guard.pid).add(group)) signalGroup(each, 'SIGKILL');
  };

  guard.on('error', (error) => resolve({ kind: 'not-started', problem: errorMessage(error) }));
  if (guard.pid === undefined) return promise;
  guard.on('message', (message: FromGuard) => {
    if (message.kind === 'started') group = message.group;
    else if (message.kind === 'lingering')
      terminal.note('the program has exited; holding the lock until its background processes end');
    else {
      group = undefined;
      resolve(message);
      guard.disconnect();
    }
  });
  guard.on('close', (_code, signal) => {
    kill();
    resolve({ kind: 'ended', exitCode: signal === null ? exitCodes.internal : signalExitCode(signal) });
  });
  send({ kind: 'start', words, inherited, ttlMs, heldUntilMs: heldUntilMs() });
  const timer = setInterval(() => {
    if (hasRoom) send({ kind: 'held', heldUntilMs: heldUntilMs() });
  }, checkIntervalMs(ttlMs));
  // The next holder may be running already, so there is no time for a cleanup.
  lock.lost.addEventListener('abort', kill);
  const stopPassing = passSignals((signal) => send({ kind: 'signal', signal }));
  try {
    return await promise;
  } finally {
    stopPassing();
    clearInterval(timer);
  }
}
