/** The entry point of the guard. It shares its standard streams with the job, so it protects them before it loads anything else. */
import { keepOutputBlocking } from '../../../nodejs/blocking-output.js';

keepOutputBlocking();
await import('./guard-process.js');
