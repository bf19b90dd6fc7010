import type { Calls, Frame } from '../protocol.js';

/** An answer of the server with a status other than 200. */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** The token lasts as long as the tab. */
export const tokenKey = 'synod-token';

/** A stream without a frame for this time counts as lost. */
const silenceLimitMs = 6000;
const callLimitMs = 15_000;

async function send(name: string, init: RequestInit): Promise<Response> {
  const token = sessionStorage.getItem(tokenKey);
  const headers = { 'synod-page': '1', ...(token !== null && { authorization: `Bearer ${token}` }) };
  const response = await fetch(`page/${name}`, { ...init, headers });
  if (!response.ok) throw new Refusal(response.status, (await response.text()).trim());
  return response;
}

export async function call<Name extends keyof Calls>(
  name: Name,
  request: Calls[Name][0],
): Promise<Calls[Name][1]> {
  const signal = AbortSignal.timeout(callLimitMs);
  const response = await send(name, { method: 'POST', body: JSON.stringify(request), signal });
  return (await response.json()) as Calls[Name][1];
}

/** Reads the event stream by `fetch`, because `EventSource` cannot send a token. Throws when the stream is lost. */
export async function* frames(): AsyncGenerator<Frame> {
  const stop = new AbortController();
  const abortLater = () => setTimeout(() => stop.abort(), silenceLimitMs);
  let silence = abortLater();
  try {
    const { body } = await send('events', { signal: stop.signal });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
      clearTimeout(silence);
      silence = abortLater();
      const events = (rest + chunk.value).split('\n\n');
      rest = events.pop() ?? '';
      for (const event of events) yield JSON.parse(event.slice('data: '.length)) as Frame;
    }
    throw new Error('the stream was closed');
  } finally {
    clearTimeout(silence);
    stop.abort();
  }
}
