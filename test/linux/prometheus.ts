import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

export const rulesFile = 'deploy/monitoring/alerts.yaml';

interface Alert {
  readonly labels: { readonly alertname: string };
  readonly annotations: { readonly summary: string };
  readonly state: 'pending' | 'firing';
}

/**
 * Starts Prometheus with the shipped rules. `for` is shortened from minutes to as many seconds, and the only window that must
 * pass in full is shortened to a minute, which is still longer than an attempt to move a shard.
 * @param jobs the targets of each job
 */
export async function startPrometheus(directory: string, jobs: Record<string, readonly string[]>) {
  const rules = await readFile(rulesFile, 'utf8');
  await writeFile(
    join(directory, 'alerts.yaml'),
    rules.replaceAll(/(?<=for: \d+)m$/gm, 's').replace('map_version[10m]', 'map_version[1m]'),
  );
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: ['alerts.yaml'],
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

  return {
    /** Resolves when each target has been scraped five times. */
    async scraped(): Promise<void> {
      const query = encodeURIComponent('sum_over_time(up[1m]) >= 5');
      await until('all targets are scraped', hangLimitMs, async () => {
        const found = await api<{ result: unknown[] }>(`query?query=${query}`);
        return found?.result.length === Object.values(jobs).flat().length || undefined;
      });
    },
    /** The names of the alerts that are pending or firing. */
    active: async () => [...new Set((await alerts()).map(({ labels }) => labels.alertname))],
    /** Resolves with the summary of the alert once it fires. */
    fired: (name: string, limitMs = hangLimitMs) =>
      until(`${name} fires`, limitMs, async () => {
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
