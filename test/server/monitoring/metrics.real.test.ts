import { expect } from 'chai';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { QuotaServiceService } from '../../../gen/synod/quota/v1/quota.js';
import { Clerk } from '../../../src/client/clerk.js';
import type { RunningReplica } from '../../../src/server/services/client-services.js';
import { startReplica } from '../../../src/server/start-replica.js';
import { untilAllServe } from '../../support/all-serve.js';
import { forPeer, TestAuthority } from '../../support/certificates.js';
import { freePorts } from '../../support/free-ports.js';
import { callOptions, RawClient } from '../../support/raw-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';

const namesIn = (text: string): string[] => [
  ...new Set(text.match(/\b(synod|etcd|grpc_server|process|nodejs)_\w+/g)),
];

const valueIn = (page: string, series: string): number =>
  Number(
    page
      .split('\n')
      .find((line) => line.startsWith(`${series} `))
      ?.slice(series.length),
  );

describe('the metrics of a replica', () => {
  let authority: TestAuthority;
  let replicas: RunningReplica[];
  let clerk: Clerk;
  const scrape = async () => (await fetch(`http://${replicas[0]!.address}/metrics`)).text();
  const reaches = (series: string, value: number) =>
    until(
      `${series} is ${value}`,
      hangLimitMs,
      async () => valueIn(await scrape(), series) === value || undefined,
    );

  before(async () => {
    authority = new TestAuthority();
    const { identity, ca } = authority.issue('peer', {
      ...forPeer(),
      notAfter: new Date(Date.now() + 3_600_000),
    });
    const peers = (await freePorts(3)).map((port, index) => ({
      id: index + 1,
      address: `127.0.0.1:${port}`,
    }));
    const backups = { directory: join(authority.directory, 'backups'), archive: true };
    const peerTls = { ...identity, ca };
    replicas = await Promise.all(
      peers.map(({ id }) => {
        const dataDirectory = join(authority.directory, String(id));
        const trail = { directory: `${dataDirectory}-trail` };
        return startReplica({ id, peers, peerTls, backups, trail, dataDirectory });
      }),
    );
    await untilAllServe(replicas);
    clerk = new Clerk({ endpoints: [replicas[0]!.address] });
    const client = new RawClient(replicas[0]!.address);
    await until('a write succeeds', hangLimitMs, () =>
      client.put({ key: 'a', value: 'b', session: undefined }, callOptions).catch(() => undefined),
    );
    await client.get({ key: '' }, callOptions).catch(() => undefined);
    client.close();
    await callAt(replicas[0]!.address)(QuotaServiceService.set, {
      prefix: Buffer.from('limited/'),
      limitKeys: 1,
    });
  });
  after(async () => {
    await clerk.close();
    await Promise.all(replicas.map((replica) => replica.close()));
    await authority.remove();
  });

  for (const file of ['alerts.yaml', 'dashboard.json']) {
    it(`include all that ${file} uses`, async () => {
      const withValues = namesIn(
        (await scrape()).replaceAll(/^#(?! TYPE synod_(has_backup|trial_)).*/gm, ''),
      );
      const used = namesIn(readFileSync(`deploy/monitoring/${file}`, 'utf8'));
      expect(used).to.have.length.above(15);
      expect(used.filter((name) => !withValues.includes(name))).to.deep.equal([]);
    });
  }

  it('are those in docs/reference/metrics.md', async () => {
    const served = (await scrape()).match(/(?<=^# TYPE )\w+/gm)!;
    expect(namesIn(readFileSync('docs/reference/metrics.md', 'utf8')).sort()).to.deep.equal(served.sort());
  });

  it('count calls by method and code, and the stages of writes', async () => {
    const calls = 'grpc_server_handled_total{grpc_service="synod.kv.v1.KVService"';
    await reaches(`${calls},grpc_method="Put",grpc_type="unary",grpc_code="OK"}`, 1);
    await reaches(`${calls},grpc_method="Get",grpc_type="unary",grpc_code="InvalidArgument"}`, 1);
    const page = await scrape();
    for (const name of ['queue', 'agree', 'sync', 'apply'].map((stage) => `synod_${stage}_seconds`)) {
      expect(valueIn(page, `${name}_sum`), name).to.be.above(0);
      expect(valueIn(page, `${name}_bucket{le="0.001"}`), name).to.be.at.most(valueIn(page, `${name}_count`));
      expect(valueIn(page, `${name}_bucket{le="+Inf"}`), name).to.equal(valueIn(page, `${name}_count`));
    }
  });

  it('follow watches and leases', async () => {
    const watches = async () => {
      const pages = await Promise.all(
        replicas.map(async ({ address }) => (await fetch(`http://${address}/metrics`)).text()),
      );
      return pages.reduce((sum, page) => sum + valueIn(page, 'synod_watches'), 0);
    };
    const stop = new AbortController();
    const next = (await clerk.watch('none', { signal: stop.signal })).next();
    await until('one watch', hangLimitMs, async () => (await watches()) === 1 || undefined);
    stop.abort();
    await next;
    await until('no watch', hangLimitMs, async () => (await watches()) === 0 || undefined);
    await clerk.leases.grant(600);
    await reaches('synod_leases', 1);
  });

  it('have the ends of the certificates', async () => {
    for (const [certificate, file] of Object.entries({ own: 'peer.crt', authority: 'ca.crt' })) {
      const { validTo } = new X509Certificate(readFileSync(join(authority.directory, file)));
      await reaches(
        `synod_certificate_expiry_timestamp_seconds{listener="peers",certificate="${certificate}"}`,
        Date.parse(validTo) / 1000,
      );
    }
  });

  it('show a peer that has stopped', async () => {
    await reaches('synod_voters_in_contact', 3);
    await replicas.pop()!.close();
    await reaches('synod_peer_in_contact{peer="3"}', 0);
    await reaches('synod_voters_in_contact', 2);
  });
});
