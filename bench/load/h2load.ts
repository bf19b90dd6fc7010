/** What one run of h2load printed. */
export interface H2loadReport {
  readonly seconds: number;
  readonly done: number;
  readonly failed: number;
  /** Bytes of all replies. A gRPC error has the HTTP status 200 too, but no message and therefore no bytes here. */
  readonly replyBytes: number;
  readonly meanMs: number;
  readonly worstMs: number;
}

export interface H2loadRequest {
  readonly port: number;
  readonly isEncrypted: boolean;
  readonly path: string;
  readonly bodyFile: string;
  /** h2load appends a line for each request to this file. */
  readonly logFile: string;
  readonly inFlight: number;
  readonly seconds: number;
}

/** Without --warm-up-time, which would count the bytes of the warm-up but not its calls. */
export function h2loadArguments({
  port,
  isEncrypted,
  path,
  bodyFile,
  logFile,
  inFlight,
  seconds,
}: H2loadRequest): readonly string[] {
  const connections = Math.min(inFlight, 8);
  return [
    ...['-t', '1', '-c', String(connections), '-m', String(Math.ceil(inFlight / connections))],
    ...['-D', String(seconds), '-d', bodyFile, '-H', 'content-type: application/grpc', '-H', 'te: trailers'],
    `--log-file=${logFile}`,
    `${isEncrypted ? 'https' : 'http'}://127.0.0.1:${port}${path}`,
  ];
}

const unitMs: Readonly<Record<string, number>> = { us: 0.001, ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

function milliseconds(text: string): number {
  const [, amount, unit = ''] = /^([\d.]+)([a-z]+)$/.exec(text) ?? [];
  const factor = unitMs[unit];
  if (factor === undefined) throw new Error(`h2load printed the time ${text}`);
  return Number(amount) * factor;
}

export function parseH2load(output: string): H2loadReport {
  const find = (name: string, pattern: RegExp): readonly string[] => {
    const match = pattern.exec(output);
    if (match === null) throw new Error(`h2load printed no ${name}:\n${output.slice(-500)}`);
    return match.slice(1);
  };
  const [finished = ''] = find('duration', /^finished in ([\d.]+[a-z]+),/m);
  const [done, failed] = find('requests', /^requests: .* (\d+) done, \d+ succeeded, (\d+) failed/m);
  const [replyBytes] = find('traffic', /\((\d+)\) data$/m);
  const [worst = '', mean = ''] = find('time', /^time for request: +\S+ +(\S+) +(\S+)/m);
  return {
    seconds: milliseconds(finished) / 1000,
    done: Number(done),
    failed: Number(failed),
    replyBytes: Number(replyBytes),
    meanMs: milliseconds(mean),
    worstMs: milliseconds(worst),
  };
}

/** The latencies in a log of h2load, whose columns are start time, HTTP status and microseconds. */
export const latenciesMsIn = (log: string): readonly number[] =>
  Array.from(log.matchAll(/^\d+\t200\t(\d+)/gm), ([, microseconds]) => Number(microseconds) / 1000);

/**
 * The number of calls that were answered with a message. Replies of etcd grow with its revision, so a reply before the
 * run and one after it give the range in which the size of all others is.
 */
export function answeredCalls({ done, replyBytes }: H2loadReport, before: number, after: number): number {
  const [smallest, largest] = [Math.min(before, after), Math.max(before, after)];
  return done * smallest <= replyBytes ? done : Math.floor(replyBytes / largest);
}
