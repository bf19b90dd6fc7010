import { constants, openSync, writeSync } from 'node:fs';
import { pino } from 'pino';
import { EventLimit } from '../runtime/event-limit.js';
import { ignore, type LogFields, type Logger } from '../runtime/logger.js';
import { printable, shortened } from '../runtime/printable.js';
import type { LogLevel } from './flags.js';
import { lineWidth, wrap } from './layout.js';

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
        msg: 'log lines were dropped because the reader was too slow',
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
    debug: logger.isLevelEnabled('debug')
      ? (event, message, fields) => logger.debug({ event, ...fields }, message)
      : ignore,
    info: log('info'),
    warn: log('warn'),
    error: log('error'),
  };
}

const text = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));

/** Formats a JSON line of the log for a terminal: `12:00:01 warn  replica 1: message (name=value)`. */
export function logText(jsonLine: string, width: number): string {
  const parsed: unknown = JSON.parse(jsonLine);
  const entry: Record<string, unknown> = typeof parsed === 'object' ? { ...parsed } : {};
  const { time, level, msg, event: _, replica, ...fields } = entry;
  const prefix = `${new Date(text(time)).toTimeString().slice(0, 8)} ${text(level).padEnd(5)} `;
  const source = replica === undefined ? '' : `replica ${text(replica)}: `;
  const details = Object.entries(fields)
    .map(([name, value]) => `${name}=${text(value)}`)
    .join(', ');
  const lines = wrap(`${source}${text(msg)}${details === '' ? '' : ` (${details})`}`, width - prefix.length);
  return `${prefix}${lines.join(`\n${' '.repeat(prefix.length)}`)}\n`;
}

/** Lines that wait for a reader. Further ones are dropped. */
const waitingLimitBytes = 1024 * 1024;
/** Time between two attempts to write what waits. */
const retryMs = 20;

/** Writes as many bytes as possible without waiting, and returns their number. */
export type WriteNow = (bytes: Buffer) => number;

/**
 * Writes lines at once, so that none is lost when the process crashes. If the reader has stopped, lines wait up to a limit and are
 * then dropped, because a server must not wait for the reader of its log.
 */
class LogOutput {
  readonly #writeNow: WriteNow;
  /** Reports the number of dropped lines, as a line. */
  readonly #droppedLine: (lines: number) => string;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #dropped = 0;

  constructor(writeNow: WriteNow, droppedLine: (lines: number) => string) {
    this.#writeNow = writeNow;
    this.#droppedLine = droppedLine;
  }

  /** @param line with its newline */
  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#waiting.length > 0) {
      if (this.#waitingBytes + bytes.length > waitingLimitBytes) this.#dropped += 1;
      else this.#wait(bytes);
      return;
    }
    const written = this.#writeNow(bytes);
    if (written === bytes.length) return;
    this.#wait(bytes.subarray(written));
    this.#retryLater();
  }

  #wait(bytes: Buffer): void {
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
  }

  #retryLater(): void {
    setTimeout(() => this.#retry(), retryMs).unref();
  }

  #retry(): void {
    const [first] = this.#waiting;
    // Copies nothing again and again while no line is added.
    const bytes = first !== undefined && this.#waiting.length === 1 ? first : Buffer.concat(this.#waiting);
    const written = this.#writeNow(bytes);
    const isWritten = written === bytes.length;
    this.#waiting = isWritten ? [] : [bytes.subarray(written)];
    this.#waitingBytes = bytes.length - written;
    if (!isWritten) this.#retryLater();
    else if (this.#dropped > 0) {
      const line = this.#droppedLine(this.#dropped);
      this.#dropped = 0;
      this.write(line);
    }
  }
}

let descriptor: number | undefined;

/** Standard error, as the destination of a log. */
function standardError(): WriteNow {
  // A shell has a logger for each command.
  const opened = (descriptor ??= nonBlocking());
  return (bytes) => {
    let written = 0;
    try {
      while (written < bytes.length) written += writeSync(opened, bytes, written);
      return written;
    } catch (error) {
      const isFull = error instanceof Error && 'code' in error && error.code === 'EAGAIN';
      // Without a reader, for example after `2>&1 | head`, the rest is not missed.
      return isFull ? written : bytes.length;
    }
  };
}

/** Node.js does not wait for the reader of a pipe or socket, but for a terminal whose output is paused. */
function nonBlocking(): number {
  const { fd, isTTY } = process.stderr;
  if (!isTTY) return fd;
  try {
    return openSync(`/dev/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    // A terminal of another user, for example after `su`.
    return fd;
  }
}
