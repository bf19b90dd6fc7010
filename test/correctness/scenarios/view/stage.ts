import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { viewServiceIncarnation } from '../../../../src/engines/primary-backup/ids.js';
import { ViewServer } from '../../../../src/engines/primary-backup/view-server.js';
import { serveViews } from '../../../../src/engines/primary-backup/view-service.js';
import { Server } from '../../../../src/rpc/server.js';
import { silentLogger } from '../../../../src/runtime/logger.js';
import { defaultDeadPings, defaultPingIntervalMs } from '../../../../src/bootstrap/defaults.js';
import { handlerHooks } from '../../../../src/server/services/client-services.js';
import { FakeClock } from '../../../support/fake-clock.js';
import type { Observed } from '../report.js';
import { socketDirectory } from '../../../support/socket-directory.js';
import { ViewClerk, type PingForm, type PlainView } from './clerk.js';

/**
 * A view service that clerks call over gRPC instead of servers. Its ping intervals pass only in `eachTick`, so a slow clerk is
 * never considered dead.
 */
export class ViewStage implements Observed {
  readonly peerCount = 1;
  readonly #clerks: ViewClerk[] = [];
  readonly #clock = new FakeClock();
  readonly #server = new Server(() => void (this.#rpcCount += 1));
  #rpcCount = 0;
  #operationCount = 0;

  private constructor(
    private readonly directory: string,
    private readonly form: PingForm,
  ) {}

  /** Runs `body` with a new view service, and closes it afterwards. */
  static async with(form: PingForm, body: (stage: ViewStage) => Promise<void>): Promise<void> {
    const stage = await ViewStage.start(form);
    try {
      await body(stage);
    } finally {
      await stage.close();
    }
  }

  static async start(form: PingForm): Promise<ViewStage> {
    const stage = new ViewStage(await socketDirectory('synod-views-'), form);
    const views = new ViewServer({
      incarnation: viewServiceIncarnation('0'.repeat(32)),
      clock: stage.#clock,
      logger: silentLogger,
      pingIntervalMs: defaultPingIntervalMs,
      deadPings: defaultDeadPings,
    });
    serveViews(stage.#server, views, handlerHooks(silentLogger));
    await stage.#server.listen({ kind: 'unix', path: stage.#socket });
    views.start();
    return stage;
  }

  get rpcCount(): number {
    return this.#rpcCount;
  }

  /** Number of calls made by the clerks. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** Creates a clerk that pings like a server. Closed with the view service. */
  clerk(name: string): ViewClerk {
    const called = () => (this.#operationCount += 1);
    const clerk = new ViewClerk({ viewService: `unix:${this.#socket}`, name, form: this.form, called });
    this.#clerks.push(clerk);
    return clerk;
  }

  /** Runs `act` once per ping interval until it returns true, at most `limit` times. */
  async eachTick(limit: number, act: () => Promise<unknown>): Promise<void> {
    for (let tick = 0; tick < limit; tick += 1) {
      if ((await act()) === true) return;
      this.#clock.advance(defaultPingIntervalMs);
    }
  }

  async close(): Promise<void> {
    for (const clerk of this.#clerks) clerk.close();
    await this.#server.close(0);
    await rm(this.directory, { recursive: true, force: true });
  }

  get #socket(): string {
    return join(this.directory, 'view.sock');
  }
}

/** The ping forms that the suite runs with, and the suffixes of its titles. */
export const pingForms: readonly (readonly [PingForm, string])[] = [
  ['plain', ''],
  ['with-incarnation', ', servers say their incarnations'],
];

/** Expects exactly this view, both in the service and in its responses. */
export async function expectView(
  clerk: ViewClerk,
  primary: ViewClerk | undefined,
  backup: ViewClerk | undefined,
  viewNumber: number,
): Promise<void> {
  const expected: PlainView = { viewNumber, primary: primary?.name ?? '', backup: backup?.name ?? '' };
  expect(await clerk.view()).to.deep.equal(expected);
}
