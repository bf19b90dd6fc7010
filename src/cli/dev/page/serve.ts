import { formatAddress, parseAddress } from '../../../rpc/address.js';
import { ListenError, Server } from '../../../rpc/server.js';
import { silentLogger } from '../../../runtime/logger.js';
import { pagePortOffset } from '../../../server/addresses.js';
import { clientListenerTls } from '../../../server/tls.js';
import { whenAborted } from '../../terminal.js';
import type { DevCluster } from '../cluster.js';
import type { DevGroups } from '../groups.js';
import type { DevPlan } from '../plan.js';
import type { DevSite } from './site.js';

/**
 * Serves the page of the cluster until `signal` aborts. A cluster also runs without its page.
 * @returns a line with the URL, or with the reason why there is none
 */
export async function serveDevPage(
  cluster: DevCluster,
  groups: DevGroups,
  plan: DevPlan,
  signal: AbortSignal,
): Promise<string> {
  const first = parseAddress(plan.addresses[0] ?? '');
  if (first.kind !== 'tcp') throw new Error('the replicas of dev listen on TCP');
  const server = new Server();
  let site: Promise<DevSite> | undefined;
  server.serveHttp((request, response) => {
    site ??= import('./site.js').then((loaded) => new loaded.DevSite(cluster, groups, plan));
    site.then(
      ({ answer }) => answer(request, response),
      () => response.destroy(),
    );
  });
  try {
    const tls = plan.pageTls && clientListenerTls(plan.pageTls, silentLogger);
    const address = await server.listen({ ...first, port: first.port + pagePortOffset }, tls);
    return `watch the cluster and inject faults at ${tls ? 'https' : 'http'}://${formatAddress(address)}/`;
  } catch (error) {
    if (!(error instanceof ListenError)) throw error;
    return `warning: cannot serve the cluster page: ${error.message}; choose other ports with --port`;
  } finally {
    void whenAborted(signal).then(() =>
      Promise.allSettled([server.close(0), site?.then((open) => open.close())]),
    );
  }
}
