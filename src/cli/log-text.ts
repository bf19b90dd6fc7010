import { wrap } from './layout.js';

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
