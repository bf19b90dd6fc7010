// The calls among the seats of `--auto-join`.

import {
  SeatServiceService as definition,
  SeatState,
  type DescribeSeatResponse,
} from '../../../gen/synod/peer/v1/seat.js';
import type { SeatReport, Survey } from '../../replica/membership/seats.js';
import { replicaId } from '../../replicated-log/ids.js';
import { parseAddress } from '../../rpc/address.js';
import { CallError } from '../../rpc/call-error.js';
import { openSingleUseChannel, unaryCall } from '../../rpc/channel.js';
import { serveUnary } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import { errorMessage } from '../../runtime/errors.js';
import type { ConnectionTls } from '../../tls/connect.js';

const timeoutMs = 2000;

const states = {
  empty: SeatState.EMPTY,
  holding: SeatState.HOLDING,
  forming: SeatState.FORMING,
  serving: SeatState.SERVING,
} as const;

function toWire(address: string, report: SeatReport): DescribeSeatResponse {
  const shared = { address, state: states[report.kind] };
  if (report.kind === 'empty') {
    const { founder = '', restores, hasRemains, offsite, offer } = report;
    return { ...shared, founder, restores, hasRemains, offsite, offer, stopping: false, leaving: false };
  }
  const { replica, stop } = report;
  const stopFields = { stopping: stop !== 'none', leaving: stop === 'leaving' };
  return {
    ...shared,
    ...stopFields,
    replicaId: replica,
    founder: '',
    restores: false,
    hasRemains: false,
    offer: undefined,
  };
}

/** A state of a later release counts as data. */
function fromWire(response: DescribeSeatResponse): SeatReport {
  const { state, founder, restores, hasRemains, offsite, offer, replicaId: id, stopping, leaving } = response;
  if (state === SeatState.EMPTY)
    return { kind: 'empty', founder: founder || undefined, restores, hasRemains, offsite, offer };
  return {
    kind: state === SeatState.SERVING ? 'serving' : state === SeatState.FORMING ? 'forming' : 'holding',
    replica: id === undefined ? undefined : replicaId(id),
    stop: leaving ? 'leaving' : stopping ? 'waiting' : 'none',
  };
}

export interface SeatHandlers {
  readonly address: string;
  readonly report: () => SeatReport;
  /** Returns why the process is still needed; empty if it can stop. */
  readonly prepareStop: () => Promise<string>;
}

export function serveSeat(server: Server, seat: SeatHandlers): void {
  serveUnary(server, definition.describeSeat, () => Promise.resolve(toWire(seat.address, seat.report())));
  serveUnary(server, definition.prepareStop, async () => ({ obstacle: await seat.prepareStop() }));
}

/** @throws Error if the seat does not answer */
async function describe(address: string, tls: ConnectionTls | undefined): Promise<SeatReport> {
  const channel = openSingleUseChannel(parseAddress(address), [], tls);
  try {
    const response = await unaryCall(channel, definition.describeSeat)({}, { timeoutMs });
    if (response.address !== address) throw new Error(`the process there is ${response.address}`);
    return fromWire(response);
  } catch (error) {
    // A replica without --auto-join has data, and only an attempt to join shows whether it serves.
    if (error instanceof CallError && error.code === 'UNIMPLEMENTED')
      return { kind: 'serving', replica: undefined, stop: 'none' };
    throw error;
  } finally {
    channel.close();
  }
}

/** Asks all addresses at once. `failures` has the reason for each that has not answered. */
export async function surveySeats(
  addresses: readonly string[],
  tls: ConnectionTls | undefined,
): Promise<{ readonly survey: Survey; readonly failures: ReadonlyMap<string, string> }> {
  const outcomes = await Promise.all(
    addresses.map(async (address) => ({
      address,
      outcome: await describe(address, tls).catch(errorMessage),
    })),
  );
  const survey = new Map<string, SeatReport>();
  const failures = new Map<string, string>();
  for (const { address, outcome } of outcomes) {
    if (typeof outcome === 'string') failures.set(address, outcome);
    else survey.set(address, outcome);
  }
  return { survey, failures };
}
