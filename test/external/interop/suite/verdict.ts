/** Compares what a client has reported with the history of its keys. Each function returns the faults. */
import type { Application } from './application.js';

export function judgeWrites({ reported }: Application, history: readonly string[]): string[] {
  const executions = Map.groupBy(history, (event) => event.split(' ', 2).join(' '));
  return [...reported].flatMap(([write, count]) => {
    const actual = executions.get(write)?.length ?? 0;
    if (actual === count || (count === 'unknown' && actual <= 1)) return [];
    const fault = count !== 'unknown' && actual < count ? 'lost' : 'doubled';
    return [`${fault}: ${write} (reported: ${count}, in the history: ${actual})`];
  });
}

export function judgeBalances({ prefix }: Application, history: readonly string[]): string[] {
  const transfers = history.filter((event) => event.startsWith(`put ${prefix}receipts/`)).length;
  const balanceOf = (account: string) =>
    Number(history.findLast((event) => event.startsWith(`put ${prefix}accounts/${account} `))?.split(' ')[2]);
  if (balanceOf('from') === -transfers && balanceOf('to') === transfers) return [];
  return [`wrong balances: ${balanceOf('from')} and ${balanceOf('to')} after ${transfers} transfers`];
}

export function judgeCache({ events }: Application, history: readonly string[]): string[] {
  const at = history.findIndex((event, index) => event !== events[index]);
  return at === -1 ? [] : [`wrong event: the cache got "${events[at]}" in place of "${history[at]}"`];
}
