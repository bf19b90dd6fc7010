import { pipelineFrameLimitBytes, pipelineFrameLimitOperations } from '../../state/limits.js';
import type { ClientId, Operation, Session } from '../../state/operation.js';
import type { OperationFrame, TaggedOperation } from '../../state/codec/pipeline-frame.js';

export interface UnsentOperation {
  readonly tag: number;
  readonly timeoutMs?: number;
  readonly operation: Operation;
  readonly session: Session | undefined;
}

/** Upper bound of the UTF-8 bytes for each unit of a string. Counting the bytes exactly would cost more than it saves. */
const bytesPerUnit = 3;

const maximumBytes = (operation: Operation): number =>
  bytesPerUnit * (operation.key.length + (operation.kind === 'get' ? 0 : operation.value.length));

/** Keeps the order within each session. A frame has one session, so writes that alternate would otherwise need a frame each. */
export function groupBySession(unsent: readonly UnsentOperation[]): UnsentOperation[][] {
  const groups = new Map<ClientId | undefined, UnsentOperation[]>();
  let clientId = unsent.find(({ session }) => session !== undefined)?.session?.clientId;
  for (const operation of unsent) {
    // A read fits in any frame.
    clientId = operation.session?.clientId ?? clientId;
    const group = groups.get(clientId);
    if (group === undefined) groups.set(clientId, [operation]);
    else group.push(operation);
  }
  return [...groups.values()];
}

/**
 * Distributes operations over frames within the limits of the Pipeline RPC, in order. The writes of a frame have the same session.
 * A frame acknowledges what its latest write does, which is below the sequence of every write in flight.
 */
export function framesOf(unsent: readonly UnsentOperation[]): OperationFrame[] {
  const frames: OperationFrame[] = [];
  let operations: TaggedOperation[] = [];
  let writer: Session | undefined;
  let hasWrite = false;
  let bytes = 0;
  const complete = () => {
    if (operations.length === 0) return;
    frames.push({
      clientId: writer?.clientId,
      acknowledgedThrough: writer?.acknowledgedThrough ?? 0,
      operations,
    });
    operations = [];
    writer = undefined;
    hasWrite = false;
    bytes = 0;
  };
  for (const { tag, timeoutMs = 0, operation, session } of unsent) {
    const size = maximumBytes(operation);
    const isWrite = operation.kind !== 'get';
    if (
      operations.length === pipelineFrameLimitOperations ||
      bytes + size > pipelineFrameLimitBytes ||
      (isWrite && hasWrite && writer?.clientId !== session?.clientId)
    ) {
      complete();
    }
    if (isWrite) {
      hasWrite = true;
      if (writer === undefined || (session?.acknowledgedThrough ?? 0) > writer.acknowledgedThrough)
        writer = session;
    }
    operations.push({ tag, sequence: session?.sequence ?? 0, timeoutMs, operation });
    bytes += size;
  }
  complete();
  return frames;
}
