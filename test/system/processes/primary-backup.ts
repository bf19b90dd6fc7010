import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

/** The view service then notices a failure by the restart of the server, and a slow machine causes no view change. */
export const noDeadPings = ['--dead-pings', '1000'] as const;

/** The fields of `synod status --json --view-service` that tests use. */
export interface ViewStatus {
  readonly view: {
    readonly viewNumber: number;
    readonly primary: string | null;
    readonly backup: string | null;
    readonly acknowledged: boolean;
    readonly trouble: string;
  };
  readonly replicas: readonly {
    readonly id: number;
    readonly endpoint: string;
    readonly reachable: boolean;
    readonly serving?: boolean;
    readonly view?: { readonly role: string; readonly viewNumber: number };
  }[];
}

export async function viewStatus(viewService: string): Promise<ViewStatus> {
  const { exitCode, stdout, stderr } = await runClient(['status', '--json', '--view-service', viewService]);
  // A view without a serving primary gives the code 2, but no error.
  if (stderr !== '') throw new Error(`synod status exited with ${exitCode}: ${stderr}`);
  return JSON.parse(stdout) as ViewStatus;
}

/** Waits until the given number of servers serve in one acknowledged view, with a backup that has the state. */
export const settledView = (viewService: string, serverCount: number): Promise<ViewStatus> =>
  until(`${serverCount} servers serve, with a backup among them`, hangLimitMs, async () => {
    const status = await viewStatus(viewService);
    const { acknowledged, backup, viewNumber } = status.view;
    const serving = status.replicas.filter(
      ({ serving, view }) => serving === true && view?.viewNumber === viewNumber,
    );
    return acknowledged && backup !== null && serving.length === serverCount ? status : undefined;
  });
