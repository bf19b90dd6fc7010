import { spawn } from 'node:child_process';

/** Runs `work` beside processes that use all the CPU time they get. They exit with this process at the latest. */
export async function besideBusyLoops<Result>(count: number, work: () => Promise<Result>): Promise<Result> {
  const script = `for i in $(seq ${count}); do while :; do :; done & done; read line; kill 0`;
  // Detached, because Linux shares the processors between sessions first.
  const shell = spawn('sh', ['-c', script], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  try {
    return await work();
  } finally {
    shell.stdin.end();
  }
}
