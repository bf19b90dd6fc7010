/** The parent of the job of `synod lock`. It is a process of its own, so that it still ends the job if the command is killed or hangs. */
import { closeSync } from 'node:fs';
import { ignoreStraySignals } from '../../../nodejs/process-defaults.js';
import { errorMessage } from '../../../runtime/errors.js';
import { GuardedJob } from './guarded-job.js';
import { checkIntervalMs, type FromGuard, type JobStart, type ToGuard } from './messages.js';

const ignore = (): void => undefined;
let job: GuardedJob | undefined;

/** The callback takes the error if the command has died. */
const report = (message: FromGuard): void => void process.send?.(message, undefined, undefined, ignore);

/** The process exits when the command has closed the channel, and no job is left. */
function start(message: JobStart): void {
  // The command can have died while this process was loading.
  if (!process.connected) return;
  try {
    job = new GuardedJob(message, report);
  } catch (error) {
    report({ kind: 'not-started', problem: errorMessage(error) });
    return;
  }
  const timer = setInterval(check, checkIntervalMs(message.ttlMs));
  process.on('SIGCHLD', check);
  // The program may have ended already. Messages about renewals that have arrived meanwhile are read first.
  setImmediate(check);

  function check(): void {
    if (job?.check() === true) return;
    job = undefined;
    clearInterval(timer);
  }
}

// `pkill -f synod` must leave the process that ends the job.
process.title = 'lock-guard';
ignoreStraySignals();
// A service manager signals all processes, and the command passes that on.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT']) process.on(signal, ignore);
// Node.js would reset the modes of a terminal that the shell is using again by then.
process.on('exit', () => [0, 1, 2].forEach((stream) => closeSync(stream)));
process.on('disconnect', () => job?.terminate());
process.on('message', (message: ToGuard) => {
  if (message.kind === 'start') start(message);
  else if (message.kind === 'signal') job?.signal(message.signal);
  else if (job !== undefined) job.heldUntilMs = message.heldUntilMs;
});
