import type { SnapshotResponse } from '../../../gen/etcdserverpb/rpc.js';
import { etcdFile } from '../../etcd-data/export.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import { LogError } from '../../replicated-log/errors.js';
import { bufferOf } from '../../runtime/bytes.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { StateView } from '../../state/snapshot/writer.js';
import { closedToClients } from '../call/errors.js';
import { apiVersion } from './maintenance.js';

type Source = Pick<VotingBackend, 'stateToSave' | 'localStateToSave'>;

/** Outlasts an election, and ends before the 5 s that scripts often give etcdctl. */
const barrierLimitMs = 3000;
const retryMs = 100;

const tags = tagsOf('etcdserverpb.SnapshotResponse', { remainingBytes: 2, blob: 3, version: 4 });

/** Generated code would copy the bytes twice. */
export const encodeSnapshotResponse = Writer.encoder((writer, response: SnapshotResponse) => {
  writer.number(tags.remainingBytes, Number(response.remainingBytes));
  writer.bytes(tags.blob, response.blob).text(tags.version, response.version);
});

/** The state in etcd's format. */
export async function* etcdSnapshot(
  replica: Source,
  signal: CancelSignal,
  clock: Clock,
): AsyncGenerator<SnapshotResponse> {
  const state = await latestState(replica, signal, clock);
  if (state.administration.isImporting) throw closedToClients(state.administration);
  for await (const { bytes, remainingBytes } of etcdFile(state, clock))
    yield {
      header: undefined,
      remainingBytes: BigInt(remainingBytes),
      blob: bufferOf(bytes),
      version: apiVersion,
    };
}

/**
 * The state with every acknowledged write, or the local one if no majority confirms it in time. etcd always sends its local state, and its
 * runbooks rely on that to save the last member of a cluster. @throws LogError
 */
async function latestState(replica: Source, signal: CancelSignal, clock: Clock): Promise<StateView> {
  const waiting = new Cancellation();
  const giveUp = (): void => waiting.abort();
  const timer = clock.timer(barrierLimitMs, giveUp);
  signal.addEventListener('abort', giveUp);
  try {
    for (;;) {
      try {
        return await replica.stateToSave(waiting);
      } catch (error) {
        if (!(error instanceof LogError) || error.failure.kind === 'closed') throw error;
        if (!waiting.aborted) await clock.sleep(retryMs, waiting);
        if (!waiting.aborted) continue;
        const local = signal.aborted ? undefined : replica.localStateToSave();
        if (local === undefined) throw error;
        return local;
      }
    }
  } finally {
    timer.cancel();
    signal.removeEventListener('abort', giveUp);
  }
}
