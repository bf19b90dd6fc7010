import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { etcdRules } from './alerts-of-etcd.js';

export const rulesFile = 'deploy/monitoring/alerts.yaml';

interface Alert {
  readonly labels: { readonly alertname: string };
  readonly annotations: { readonly summary: string };
  readonly state: 'pending' | 'firing';
}

interface Sample {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [timeSeconds: number, value: string];
}

/** Like `until`, with longer pauses, because metrics change once a second and each look costs a request. */
export const poll = <Value>(
  what: string,
  limitMs: number,
  look: () => Promise<Value | undefined>,
): Promise<Value> => until(what, limitMs, () => sleep(250).then(look));

export type Prometheus = Awaited<ReturnType<typeof startPrometheus>>;

/**
 * Starts Prometheus with the shipped rules and etcd's. `for` is shortened from minutes to as many seconds, and the only window that must
 * pass in full is shortened to a minute, which is still longer than an attempt to move a shard.
 * @param jobs the targets of each job
 */
export async function startPrometheus(directory: string, jobs: Record<string, readonly string[]>) {
  const rules = await readFile(rulesFile, 'utf8');
  await writeFile(
    join(directory, 'alerts.yaml'),
    rules.replaceAll(/(?<=for: \d+)m$/gm, 's').replace('map_version[10m]', 'map_version[1m]'),
  );
  await writeFile(
    join(directory, 'etcd.yaml'),
    JSON.stringify({ groups: [{ name: 'etcd', rules: etcdRules }] }),
  );
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: ['alerts.yaml', 'etcd.yaml'],
    scrape_configs: Object.entries(jobs).map(([job_name, targets]) => ({
      job_name,
      static_configs: [{ targets }],
    })),
  };
  await writeFile(join(directory, 'prometheus.yaml'), JSON.stringify(config));
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const flags = ['--config.file=prometheus.yaml', '--storage.tsdb.path=tsdb', '--log.level=error'];
  const child = spawn('prometheus', [...flags, `--web.listen-address=${address}`], {
    cwd: directory,
    stdio: 'inherit',
  });
  await once(child, 'spawn');
  const exited = once(child, 'exit');

  /** Returns undefined while Prometheus starts. */
  async function api<Data>(path: string): Promise<Data | undefined> {
    const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined);
    return response?.ok ? ((await response.json()) as { data: Data }).data : undefined;
  }
  const alerts = async () => (await api<{ alerts: Alert[] }>('alerts'))?.alerts ?? [];

  async function samples(query: string): Promise<Sample[]> {
    const found = await api<{ result: Sample[] }>(`query?query=${encodeURIComponent(query)}`);
    if (found === undefined) throw new Error(`Prometheus has not evaluated ${query}`);
    return found.result;
  }

  return {
    /** Resolves when each target has been scraped five times. */
    async scraped(): Promise<void> {
      const query = encodeURIComponent('sum_over_time(up[1m]) >= 5');
      await poll('all targets are scraped', hangLimitMs, async () => {
        const found = await api<{ result: unknown[] }>(`query?query=${query}`);
        return found?.result.length === Object.values(jobs).flat().length || undefined;
      });
    },
    /** Resolves when each target has been scraped, and each rule evaluated, after this call. */
    async scrapedAgain(): Promise<void> {
      const query = `min(timestamp(synod_info)) > ${Date.now() / 1000 + 2}`;
      await poll('all targets are scraped', hangLimitMs, async () => (await samples(query))[0]);
    },
    /** The present value of each series of a query. */
    async values(query: string): Promise<number[]> {
      const found = await samples(query);
      return found.map(({ value }) => Number(value[1]));
    },
    /** The alerts whose condition has held at any time, however briefly, each with its method if it has one. */
    async everActive(): Promise<string[]> {
      const found = await samples('count by (alertname, grpc_method) (count_over_time(ALERTS[1h]))');
      return found.map(({ metric }) => [metric['alertname'], metric['grpc_method']].join(' ').trim());
    },
    /** The names of the alerts that are pending or firing. */
    active: async () => [...new Set((await alerts()).map(({ labels }) => labels.alertname))],
    /** Resolves with the summary of the alert once it fires. */
    fired: (name: string, limitMs = hangLimitMs) =>
      poll(`${name} fires`, limitMs, async () => {
        const firing = (await alerts()).find(
          ({ labels, state }) => labels.alertname === name && state === 'firing',
        );
        return firing?.annotations.summary;
      }),
    async close(): Promise<void> {
      child.kill('SIGKILL');
      await exited;
    },
  };
}
