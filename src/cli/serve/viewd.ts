import { startViewService } from '../../server/start-view-service.js';
import type { ExitCode } from '../errors.js';
import { pinoLogger } from '../logger.js';
import type { Terminal } from '../terminal.js';
import type { ServeFlags } from './flags.js';
import { runServer } from './run-server.js';
import { checkExposure, serverTls, type ServerTlsFlags } from './security.js';
import { viewServiceLine } from './startup-lines.js';
import { waitForCertificates } from '../../server/tls.js';

export interface ViewdFlags
  extends ServerTlsFlags, Pick<ServeFlags, 'insecure' | 'pingInterval' | 'logLevel'> {
  readonly listen: string;
  readonly deadPings: number;
}

/** Runs the view service until it is stopped. @throws CommandFailure */
export function viewdCommand(flags: ViewdFlags, terminal: Terminal): Promise<ExitCode> {
  const logger = pinoLogger(flags.logLevel, { viewService: flags.listen });
  return runServer(
    {
      name: 'viewd',
      logger,
      start: async () => {
        const tls = serverTls(flags);
        const plain = tls === undefined ? [{ address: flags.listen, option: 'tls' as const }] : [];
        checkExposure(plain, flags, terminal);
        await waitForCertificates({ tls }, logger);
        const server = await startViewService({
          address: flags.listen,
          ...(tls && { tls }),
          insecure: flags.insecure === true,
          pingIntervalMs: flags.pingInterval,
          deadPings: flags.deadPings,
          logger,
        });
        return {
          server,
          notice:
            'the view service is a single point of failure: it stores nothing on disk, and must not be restarted while ' +
            'servers are running, because they reject a new view service',
          line: viewServiceLine(process.pid, server.address),
        };
      },
    },
    terminal,
  );
}
