import type {
  ForwardRequest,
  ForwardResponse,
  PullStateRequest,
  PullStateResponse,
  Standing as StandingMessage,
} from '../../../gen/synod/backup/v1/backup.js';
import type {
  GetViewResponse,
  PingRequest,
  PingResponse,
  View as ViewMessage,
} from '../../../gen/synod/view/v1/view.js';
import { chunkFromWire, chunkToWire } from '../../replicated-log/wire.js';
import { serverAddress, serverIncarnation, viewServiceIncarnation, type ServerAddress } from './ids.js';
import type { Forward, ForwardAnswer, SenderView, ServerPing, StateChunk, ViewState } from './messages.js';
import type { View } from './view-state-machine.js';

/** @throws RangeError if a field is invalid, like all `…FromWire` functions of this file */
export const pingFromWire = (message: PingRequest): ServerPing => ({
  server: serverAddress(message.server),
  viewNumber: message.viewNumber,
  incarnation: message.serverIncarnation === '' ? undefined : serverIncarnation(message.serverIncarnation),
  viewService:
    message.viewServiceIncarnation === ''
      ? undefined
      : viewServiceIncarnation(message.viewServiceIncarnation),
  ...(message.hasAccessFile === true && { hasAccessFile: true }),
});

export const pingToWire = (ping: ServerPing): PingRequest => ({
  server: ping.server,
  viewNumber: ping.viewNumber,
  serverIncarnation: ping.incarnation ?? '',
  viewServiceIncarnation: ping.viewService ?? '',
  hasAccessFile: ping.hasAccessFile,
});

const viewToWire = ({ viewNumber, primary, backup }: View): ViewMessage => ({
  viewNumber,
  primary: primary ?? '',
  backup: backup ?? '',
});

const addressFromWire = (address: string): ServerAddress | undefined =>
  address === '' ? undefined : serverAddress(address);

function viewFromWire(message: ViewMessage | undefined): View {
  if (message === undefined) throw new RangeError('the response has no view');
  const { viewNumber } = message;
  const [primary, backup] = [addressFromWire(message.primary), addressFromWire(message.backup)];
  const isNone = viewNumber === 0 && primary === undefined && backup === undefined;
  if (isNone || (viewNumber > 0 && primary !== undefined && primary !== backup)) {
    return { viewNumber, primary, backup };
  }
  throw new RangeError(
    `view ${viewNumber} is invalid with primary "${message.primary}" and backup "${message.backup}"`,
  );
}

export const viewStateToWire = ({
  view,
  viewService,
  unavailableReason,
  ...is
}: ViewState): PingResponse => ({
  view: viewToWire(view),
  acknowledged: is.isAcknowledged,
  backupReady: is.isBackupReady,
  incarnation: viewService,
  trouble: unavailableReason,
  isProtected: is.isProtected,
});

export const viewStateFromWire = (message: PingResponse): ViewState => ({
  view: viewFromWire(message.view),
  isAcknowledged: message.acknowledged,
  isBackupReady: message.backupReady,
  viewService: viewServiceIncarnation(message.incarnation),
  unavailableReason: message.trouble,
  ...(message.isProtected === true && { isProtected: true }),
});

export const viewResponseToWire = (
  news: ViewState,
  servers: readonly { readonly address: ServerAddress; readonly isAlive: boolean }[],
): GetViewResponse => ({
  ...viewStateToWire(news),
  servers: servers.map(({ address, isAlive }) => ({ address, alive: isAlive })),
});

const senderViewToWire = ({ viewService, viewNumber, sender }: SenderView): StandingMessage => ({
  viewServiceIncarnation: viewService,
  viewNumber,
  sender,
});

function senderViewFromWire(message: StandingMessage | undefined): SenderView {
  if (message === undefined) throw new RangeError('the request has no view');
  return {
    viewService: viewServiceIncarnation(message.viewServiceIncarnation),
    viewNumber: message.viewNumber,
    sender: serverAddress(message.sender),
  };
}

export const forwardToWire = ({ senderView, slot, commands, transfer }: Forward): ForwardRequest => ({
  standing: senderViewToWire(senderView),
  slot,
  commands: commands.map((command) => Buffer.from(command.buffer, command.byteOffset, command.byteLength)),
  transfer,
});

export const forwardFromWire = ({ standing, slot, commands, transfer }: ForwardRequest): Forward => ({
  senderView: senderViewFromWire(standing),
  slot,
  commands,
  transfer,
});

export function forwardAnswerToWire(answer: ForwardAnswer): ForwardResponse {
  switch (answer.kind) {
    case 'acknowledged':
      return { outcome: { $case: 'acknowledged', value: {} } };
    case 'not-ready':
      return { outcome: { $case: 'notReady', value: {} } };
    case 'stale':
      return { outcome: { $case: 'stale', value: { viewNumber: answer.viewNumber } } };
  }
}

export function forwardAnswerFromWire({ outcome }: ForwardResponse): ForwardAnswer {
  switch (outcome?.$case) {
    case 'acknowledged':
      return { kind: 'acknowledged' };
    case 'notReady':
      return { kind: 'not-ready' };
    case 'stale':
      return { kind: 'stale', viewNumber: outcome.value.viewNumber };
    case undefined:
      throw new RangeError('unknown response kind');
  }
}

export const pullToWire = (standing: SenderView): PullStateRequest => ({
  standing: senderViewToWire(standing),
});
export const pullFromWire = ({ standing }: PullStateRequest): SenderView => senderViewFromWire(standing);

export const stateChunkToWire = ({ chunk, transfer }: StateChunk): PullStateResponse => ({
  chunk: chunkToWire(chunk),
  transfer,
});

export const stateChunkFromWire = ({ chunk, transfer }: PullStateResponse): StateChunk => ({
  chunk: chunkFromWire(chunk),
  transfer,
});
