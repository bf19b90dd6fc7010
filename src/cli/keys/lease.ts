import { isUtf8 } from 'node:buffer';
import { renewedMs } from '../../client/recipes/lease.js';
import { realClock } from '../../nodejs/clock.js';
import { decodeUtf8 } from '../../runtime/text.js';
import { call, type ClientFlags } from '../client.js';
import type { ExitCode } from '../errors.js';
import { joinLines } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';
import { base64Of, bytesText } from './output.js';

export interface KeepAliveFlags extends ClientFlags {
  readonly once?: boolean;
}

/** The form of `etcdctl`. */
export const hexadecimal = (id: string): string => BigInt(id).toString(16);

/** @throws CommandFailure */
export async function grantCommand(
  ttlSeconds: number,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const id = hexadecimal(
    await call('lease grant', flags, terminal, ({ leases }, limits) => leases.grant(ttlSeconds, limits)),
  );
  return printResult(terminal, flags, { id }, `${id}\n`);
}

/** Renews a lease until it is interrupted. @throws CommandFailure */
export async function keepAliveCommand(
  id: string,
  flags: KeepAliveFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { interrupted: signal } = terminal;
  await call('lease keep-alive', flags, terminal, async ({ leases }) => {
    try {
      for (let timeoutMs = flags.timeout; !signal.aborted;) {
        const leftMs = renewedMs(await leases.renew(id, { timeoutMs, signal }));
        if (flags.once) return;
        await realClock.sleep(leftMs / 3, signal);
        timeoutMs = (leftMs / 3) * 2;
      }
    } catch (error) {
      // An interrupt can also arrive during a renewal.
      if (flags.once || !signal.aborted) throw error;
    }
  });
  return printResult(terminal, flags, {});
}

/** @throws CommandFailure */
export async function revokeCommand(id: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  await call('lease revoke', flags, terminal, ({ leases }, limits) => leases.revoke(id, limits));
  return printResult(terminal, flags, {});
}

/** @throws CommandFailure */
export async function showCommand(id: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const status = await call('lease show', flags, terminal, ({ leases }, limits) => leases.find(id, limits));
  const { ttlSeconds, remainingSeconds, keyBytes } = status;
  const keys = keyBytes.filter((key) => isUtf8(key)).map(decodeUtf8);
  const keysBase64 = keyBytes.filter((key) => !isUtf8(key)).map(base64Of);
  const text = joinLines([`${remainingSeconds} of ${ttlSeconds} seconds left`, ...keyBytes.map(bytesText)]);
  const fields = { id: hexadecimal(id), ttlSeconds, remainingSeconds, keys };
  return printResult(terminal, flags, { ...fields, ...(keysBase64.length > 0 && { keysBase64 }) }, text);
}

/** @throws CommandFailure */
export async function listLeasesCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const ids = await call('lease list', flags, terminal, ({ leases }, limits) =>
    leases.list(undefined, limits),
  );
  const shown = ids.map(hexadecimal);
  return printResult(terminal, flags, { leases: shown }, joinLines(shown));
}
