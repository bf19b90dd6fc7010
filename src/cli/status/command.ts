import type { ClientCredentials } from '../../rpc/client-channel.js';
import { printable } from '../../runtime/printable.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import type { ClientFlags } from '../kv/commands.js';
import { printJson, type Terminal } from '../terminal.js';
import { StatusClient } from '../../status/client.js';
import type { EndpointStatus, UnreachableStatus } from '../../status/report.js';
import { statusTable } from './table.js';
import { fetchViewStatus, viewLine, viewProblems } from './view-client.js';

/**
 * Prints the status of all endpoints, or with `--view-service` the view and the status of its servers.
 * @throws CommandFailure if no endpoint answers, or the view service does not
 */
export async function statusCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  return flags.viewService === undefined
    ? await endpointsStatus(flags, terminal)
    : await viewStatus(flags.viewService, flags, terminal);
}

async function endpointsStatus(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const statuses = await fetchAll(flags.endpoints, flags, terminal);
  const unreachable = statuses.filter((status) => !status.reachable);
  if (unreachable.length === statuses.length) throw noReplicaReachable(unreachable);
  if (flags.json) printJson(terminal, { replicas: statuses });
  else terminal.out(statusTable(statuses));
  return exitCodes.done;
}

async function viewStatus(viewService: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const options = { timeoutMs: flags.timeout, signal: terminal.interrupted };
  const { report, servers } = await fetchViewStatus(viewService, await clientCredentials(flags), options);
  const statuses = await fetchAll(servers, flags, terminal);
  if (flags.json) {
    printJson(terminal, { view: report, replicas: statuses });
    return exitCodes.done;
  }
  terminal.out(`${printable(viewLine(report))}\n`);
  if (statuses.length > 0) terminal.out(statusTable(statuses));
  for (const line of viewProblems(report)) terminal.out(`${printable(line)}\n`);
  return exitCodes.done;
}

/** Fetches the status of some endpoints. @throws CommandFailure if it is interrupted */
export async function fetchAll(
  endpoints: readonly string[],
  flags: ClientFlags,
  terminal: Terminal,
): Promise<EndpointStatus[]> {
  const credentials = await clientCredentials(flags);
  const statuses = await Promise.all(
    endpoints.map((endpoint) => fetchStatus(endpoint, credentials, flags, terminal)),
  );
  if (terminal.interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
  return statuses;
}

async function fetchStatus(
  endpoint: string,
  credentials: ClientCredentials,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<EndpointStatus> {
  const client = new StatusClient(endpoint, credentials);
  try {
    return await client.getStatus({ timeoutMs: flags.timeout, signal: terminal.interrupted });
  } finally {
    client.close();
  }
}

export const noReplicaReachable = (unreachable: readonly UnreachableStatus[]): CommandFailure => {
  const tried = unreachable.map(({ endpoint, problem }) => `${endpoint}: ${problem}`).join('; ');
  return new CommandFailure({
    kind: 'unreachable',
    message: `no replica reachable (${tried})`,
    endpoints: unreachable.map(({ endpoint, problem }) => ({ endpoint, problem })),
  });
};
