import type { GivenFlags } from '../engine-flags.js';
import type { LogLevel } from '../logger.js';
import type { Terminal } from '../terminal.js';

/** On a terminal, replicas log only problems by default: `dev` reports their starts and exits itself. */
export const replicaLogLevel = (level: LogLevel, given: GivenFlags, { isInteractive }: Terminal): LogLevel =>
  isInteractive && level === 'info' && !given.has('logLevel') ? 'warn' : level;
