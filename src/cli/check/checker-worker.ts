import { parentPort } from 'node:worker_threads';
import { checkHistory, type CheckRequest } from './verdict.js';

/** The search is limited by time only. */
const stepLimit = Infinity;

parentPort?.once('message', ({ history, limitMs }: CheckRequest) => {
  parentPort?.postMessage(checkHistory(history, { stepLimit, time: { clock: performance, limitMs } }));
});
