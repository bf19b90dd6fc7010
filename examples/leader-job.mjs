// A job that runs in one process at a time. Start `./synod dev`, then in several terminals:
//   node examples/leader-job.mjs NAME [ENDPOINT ...]
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk, ClerkError } from 'synod/client';

const [name = `worker-${process.pid}`, ...endpoints] = process.argv.slice(2);
if (endpoints.length === 0) endpoints.push('127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103');
const clerk = new Clerk({ endpoints });
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

// An outage can outlast the timeout of a call, and the job must survive it.
function tolerate(error) {
  if (!(error instanceof ClerkError) || error.code === 'SYNOD_REFUSED') throw error;
  if (!stop.signal.aborted) console.error(error.message);
}

async function runOnce(fence) {
  // A paused process may not know yet that it has lost the election. The fence keeps it from overwriting its successor.
  const entry = await clerk.update('report', (last) => {
    const report = last?.json() ?? { runs: 0, fence };
    return report.fence > fence ? undefined : JSON.stringify({ runs: report.runs + 1, fence });
  });
  if (entry.json().fence === fence) console.log(name, 'completed run', entry.json().runs);
}

while (!stop.signal.aborted) {
  const leadership = await clerk.elect('leaders/report', name, { signal: stop.signal }).catch(tolerate);
  while (leadership && !leadership.lost.aborted && !stop.signal.aborted) {
    await runOnce(leadership.fence).catch(tolerate);
    await sleep(500);
  }
  await leadership?.release().catch(tolerate);
}
await clerk.close();
