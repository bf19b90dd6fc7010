import type { EndpointStatus, UnreachableStatus } from '../../status/report.js';
import { Surveyor } from '../../status/survey.js';
import type { ClientFlags } from '../client.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure } from '../errors.js';
import type { Terminal } from '../terminal.js';

/** Fetches the status of some endpoints. @throws CommandFailure if it is interrupted */
export async function fetchAll(
  endpoints: readonly string[],
  flags: ClientFlags,
  terminal: Pick<Terminal, 'interrupted'>,
): Promise<EndpointStatus[]> {
  const surveyor = new Surveyor(await clientCredentials(flags));
  const options = { timeoutMs: flags.timeout, signal: terminal.interrupted };
  const statuses = await Promise.all(endpoints.map((endpoint) => surveyor.fetch(endpoint, options)));
  surveyor.close();
  if (terminal.interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
  return statuses;
}

export const noReplicaReachable = (unreachable: readonly UnreachableStatus[]): CommandFailure => {
  const tried = unreachable.map(({ endpoint, problem }) => `${endpoint}: ${problem}`).join('; ');
  return new CommandFailure({
    kind: 'unreachable',
    message: `no replica reachable (${tried})`,
    endpoints: unreachable.map(({ endpoint, problem }) => ({ endpoint, problem })),
  });
};
