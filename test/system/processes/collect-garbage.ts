import { Session } from 'node:inspector';

/** For `node --import`: SIGUSR2 collects garbage and shrinks the heap. V8 does that by itself only up to 100 s after a load. */
const session = new Session();
process.once('SIGUSR2', () => session.connect());
process.on('SIGUSR2', () => session.post('HeapProfiler.collectGarbage'));
