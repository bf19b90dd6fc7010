import { ViewServiceService as definition } from '../../../gen/synod/view/v1/view.js';
import { parseAddress } from '../../rpc/address.js';
import type { CallOptions } from '../../rpc/call.js';
import { unaryCall } from '../../rpc/channel.js';
import { openClientChannel, type ClientCredentials } from '../../rpc/client-channel.js';
import { errorMessage } from '../../runtime/errors.js';
import { CommandFailure } from '../errors.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { nullIfEmpty } from '../../status/report.js';

/** The `view` of `status --json`. */
export interface ViewReport {
  readonly viewService: string;
  /** 0 before the first view. */
  readonly viewNumber: number;
  /** Null before the first view. */
  readonly primary: string | null;
  /** Null without a backup. */
  readonly backup: string | null;
  /** Whether the primary has acknowledged the view. */
  readonly acknowledged: boolean;
  /** Whether the backup has the whole state and can take over. */
  readonly backupReady: boolean;
  /** The reason if the view cannot change; otherwise empty. */
  readonly trouble: string;
}

export interface ViewStatus {
  readonly report: ViewReport;
  /** Addresses of all servers that have sent a ping. */
  readonly servers: readonly string[];
}

/** @throws CommandFailure if the view service does not answer */
export async function fetchViewStatus(
  viewService: string,
  { tls }: ClientCredentials,
  options: CallOptions,
): Promise<ViewStatus> {
  const channel = openClientChannel(parseAddress(viewService), tls === undefined ? {} : { tls });
  try {
    const { view, acknowledged, backupReady, trouble, servers } = await unaryCall(
      channel,
      definition.getView,
    )({}, options);
    const { viewNumber = 0, primary = '', backup = '' } = view ?? {};
    return {
      report: {
        viewService,
        viewNumber,
        primary: nullIfEmpty(primary),
        backup: nullIfEmpty(backup),
        acknowledged,
        backupReady,
        trouble,
      },
      servers: servers.map(({ address }) => address),
    };
  } catch (error) {
    if (options.signal?.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
    const problem = describeCallError(errorMessage(error));
    throw new CommandFailure({
      kind: 'unreachable',
      message: `view service not reachable (${viewService}: ${problem})`,
      endpoints: [{ endpoint: viewService, problem }],
    });
  } finally {
    channel.close();
  }
}

/** Formats the view as one line. */
export function viewLine({ viewNumber, primary, backup, acknowledged, backupReady }: ViewReport): string {
  if (primary === null) return 'no view yet';
  const backupText =
    backup === null ? 'no backup' : `backup ${backup}${backupReady ? '' : ' (without state)'}`;
  return `view ${viewNumber}: primary ${primary}, ${backupText}${acknowledged ? '' : ', not acknowledged'}`;
}

/** The reason why the view cannot change, as zero or one lines. */
export const viewProblems = ({ viewService, trouble }: ViewReport): string[] =>
  trouble === '' ? [] : [`view service ${viewService}: ${trouble}`];
