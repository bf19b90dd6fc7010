import { pino } from 'pino';
import type { LogFields, Logger } from '../runtime/logger.js';
import { printable, shortened } from '../runtime/printable.js';
import { EventLimit } from '../runtime/event-limit.js';
import { LogOutput, standardError, type WriteNow } from './log-output.js';
import { logText } from './log-text.js';
import { lineWidth } from './layout.js';

/** Log levels, from most to least verbose. */
export const logLevels = ['trace', 'debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

/** Clients and peers cause some of the texts. */
const textLimit = 500;

const limitedText = (value: unknown): unknown =>
  typeof value === 'string' ? printable(shortened(value, textLimit)) : value;

const limitedFields = (fields: object): Record<string, unknown> =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, limitedText(value)]));

/**
 * Logs JSON lines to standard error, or text if that is a terminal. Never waits for the reader of the log.
 * @param base fields added to every line
 */
export function pinoLogger(level: LogLevel, base: LogFields, writeNow?: WriteNow): Logger {
  const isText = writeNow === undefined && process.stderr.isTTY;
  const format = (line: string) => (isText ? logText(line, process.stderr.columns || lineWidth) : line);
  const output = new LogOutput(writeNow ?? standardError(), (lines) =>
    format(
      `${JSON.stringify({
        level: 'warn',
        time: new Date().toISOString(),
        ...base,
        event: 'log-lines-dropped',
        lines,
        msg: 'the reader of the log was too slow',
      })}\n`,
    ),
  );
  const logger = pino(
    {
      level,
      base: { ...base },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }), log: limitedFields },
    },
    { write: (line) => output.write(format(line)) },
  );
  const limit = new EventLimit(() => performance.now());
  /** Logs an event unless there were too many. */
  const log =
    (level: 'info' | 'warn' | 'error'): Logger['warn'] =>
    (event, message, fields) => {
      const admission = limit.admit(event);
      if (admission !== undefined) logger[level]({ event, ...fields, ...admission }, message);
    };
  return {
    debug: (event, message, fields) => logger.debug({ event, ...fields }, message),
    info: log('info'),
    warn: log('warn'),
    error: log('error'),
  };
}
