import { randomUUID } from 'node:crypto';
import { ViewServiceService as definition, type PingResponse } from '../../../../gen/synod/view/v1/view.js';
import { parseAddress } from '../../../../src/rpc/address.js';
import { openChannel, unaryCall } from '../../../../src/rpc/channel.js';
import { hangLimitMs } from '../../../support/run-settings.js';

/** A view in its wire form: an empty string stands for no server. */
export interface PlainView {
  readonly viewNumber: number;
  readonly primary: string;
  readonly backup: string;
}

/** Whether pings carry an incarnation, as those of Synod do, or not, as in the view-service lab. */
export type PingForm = 'with-incarnation' | 'plain';

export interface ViewClerkOptions {
  readonly viewService: string;
  /** The server name in its pings. */
  readonly name: string;
  readonly form: PingForm;
  /** Called at the start of each call. */
  readonly called?: () => void;
}

/** Pings the view service under a server name, without a server ("bare clerk" in the view-service lab). */
export class ViewClerk {
  readonly name: string;
  readonly #options: ViewClerkOptions;
  readonly #channel;
  readonly #ping;
  readonly #getView;
  #incarnation = '';

  constructor(options: ViewClerkOptions) {
    this.name = options.name;
    this.#options = options;
    this.#channel = openChannel(parseAddress(options.viewService));
    this.#ping = unaryCall(this.#channel, definition.ping);
    this.#getView = unaryCall(this.#channel, definition.getView);
    this.restart();
  }

  /** Simulates a restart: later pings carry a new incarnation. */
  restart(): void {
    this.#incarnation = this.#options.form === 'with-incarnation' ? randomUUID() : '';
  }

  /** Returns the view in the response. */
  async ping(viewNumber: number): Promise<PlainView> {
    this.#options.called?.();
    const request = {
      server: this.name,
      viewNumber,
      serverIncarnation: this.#incarnation,
      viewServiceIncarnation: '',
    };
    return viewOf(await this.#ping(request, { timeoutMs: hangLimitMs }));
  }

  async view(): Promise<PlainView> {
    this.#options.called?.();
    return viewOf(await this.#getView({}, { timeoutMs: hangLimitMs }));
  }

  close(): void {
    this.#channel.close();
  }
}

function viewOf({ view }: Pick<PingResponse, 'view'>): PlainView {
  if (view === undefined) throw new Error('the response of the view service has no view');
  const { viewNumber, primary, backup } = view;
  return { viewNumber, primary, backup };
}
