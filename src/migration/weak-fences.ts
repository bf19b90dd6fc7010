// Older releases of etcd have holes in the alarm that is the fence. docs/reference/fence.md has the table.

import { AuthService, type StatusResponse } from '../../gen/etcdserverpb/rpc.js';
import { getPage } from '../rpc/http1-get.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import type { EtcdServer } from './server.js';
import { hasAuth } from './source.js';

type Versioned = Pick<StatusResponse, 'version'>;

/** A version that cannot be read counts as an old one. */
function isBefore({ version }: Versioned, fixed: string): boolean {
  const [number] = /^\d+\.\d+\.\d+/.exec(version) ?? ['0'];
  return number.localeCompare(fixed, 'en', { numeric: true }) < 0;
}

/** Whether any user can change users and roles while the alarm is raised. */
export const dropsAuthChecks = (status: Versioned): boolean => isBefore(status, '3.5.36');

/** Whether raising or clearing the alarm NOSPACE ends the effect of the fence, which stays in the list of alarms. */
export const yieldsToNoSpace = (status: Versioned): boolean => isBefore(status, '3.6.0');

/** etcd 3.4 can have users without authentication, which only a login shows. */
export async function isAuthEnabled(etcd: Endpoints): Promise<boolean> {
  if (!(await hasAuth(etcd))) return false;
  try {
    await etcd.call(AuthService.authenticate, { name: '', password: '' });
    return true;
  } catch (error) {
    if (!(error instanceof MigrationError)) throw error;
    return !error.message.includes('authentication is not enabled');
  }
}

/** etcd's metrics take about 200 kB. */
const metricsLimitBytes = 8 * 2 ** 20;

/** Before etcd 3.6, only the metrics have the quota, and in 3.4 the revision of the users. Returns undefined if the client port lacks it. */
export async function metricOf(server: EtcdServer, name: string): Promise<number | undefined> {
  const { timeoutMs, signal } = server.calls;
  const metrics = await getPage(server, '/metrics', { bytes: metricsLimitBytes, timeoutMs, signal }).catch(
    () => '',
  );
  signal.throwIfAborted();
  const line = metrics.split('\n').find((each) => each.startsWith(`${name} `));
  const value = Number(line?.split(' ')[1]);
  return Number.isFinite(value) ? value : undefined;
}

/**
 * etcd raises NOSPACE for a request that would exceed the quota, also if it would reject that request. The margin has room for one of the
 * 2 MiB that it receives by default, and in a usual quota for the largest that `--max-request-bytes` may allow.
 * @param quotaBytes 0 or less without a quota
 */
export function isNearQuota(sizeBytes: number, quotaBytes: number): boolean {
  const marginBytes = Math.min(Math.max(quotaBytes / 10, 3 * 2 ** 20), 64 * 2 ** 20);
  return quotaBytes > 0 && sizeBytes + marginBytes >= quotaBytes;
}
