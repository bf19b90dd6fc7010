import type { SlotRange } from '../../diagram/run.js';
import type { Slot } from '../../replicated-log/ids.js';
import { decodeCommand } from '../../state/parts/command.js';
import type { Operation, Request, Result } from '../../state/operation.js';
import type { OperationFrame, ResultFrame } from '../../state/codec/pipeline-frame.js';
import type { TimedEvent } from '../core/recording.js';
import { plainWriteOf } from '../monitors/apply-order.js';
import { only, operationText, shortValue, type MessageNote } from './words.js';

const rules = {
  write:
    'A client can call any server. A write needs a slot: a numbered position in the log, which all servers apply in the same order. The values are arbitrary, unique strings.',
  read: 'A read must see every write that was acknowledged before the read began.',
  written: 'A write is acknowledged after its slot is applied. Every later read sees it.',
  error:
    'After an error or a timeout, a client can retry on another server. A session or a request id prevents a write from being applied twice.',
  session: 'A session records the responses to a client, so that a retried write is applied only once.',
};

/** Describes calls of clients, and relates each write to the slot in which it was applied first. */
export class ClientNarrator {
  readonly #slots = new Map<string, Slot>();
  /** By connection and tag. */
  readonly #operations = new Map<string, Operation>();

  constructor(events: readonly TimedEvent[]) {
    for (const event of events.toReversed()) {
      if (event.kind !== 'applied') continue;
      for (const write of writesIn(event.commands)) this.#slots.set(identityOf(write), event.slot);
    }
  }

  readonly slotsOf = (commands: readonly Uint8Array[]): SlotRange[] =>
    writesIn(commands).flatMap((write) => this.#slotOf(write));

  request(request: Request): MessageNote {
    if (request.kind === 'operation') return this.#operation(request.operation);
    return { topic: 'clients', label: request.kind.replace('-', ' '), why: rules.session };
  }

  operations(connection: string, { operations }: OperationFrame): MessageNote[] {
    for (const { tag, operation } of operations) this.#operations.set(`${connection} ${tag}`, operation);
    return operations.map(({ operation }) => this.#operation(operation));
  }

  results(connection: string, { results }: ResultFrame): MessageNote[] {
    return results.flatMap(({ tag, outcome }) => {
      const operation = this.#operations.get(`${connection} ${tag}`);
      return operation === undefined ? [] : [answerNote(this.#operation(operation), outcome)];
    });
  }

  #operation(operation: Operation): MessageNote {
    const why = operation.kind === 'get' ? rules.read : rules.write;
    return { topic: 'clients', label: operationText(operation), why, slots: this.#slotOf(operation) };
  }

  #slotOf(operation: Operation): SlotRange[] {
    const slot = this.#slots.get(identityOf(operation));
    return slot === undefined ? [] : only(slot);
  }
}

export function answerNote(request: MessageNote, outcome: Result | Error): MessageNote {
  if (outcome instanceof Error || outcome.kind === 'refused') {
    const reason = outcome instanceof Error ? outcome.message : outcome.detail;
    return {
      ...request,
      label: 'an error',
      content: `${request.label} failed (${reason})`,
      why: rules.error,
    };
  }
  const label = 'the response';
  if (outcome.kind === 'get')
    return { ...request, label, content: `${request.label} returns ${shortValue(outcome.value)}` };
  return { ...request, label, content: `${request.label} succeeded`, why: rules.written };
}

/** The workload writes each value once. */
const identityOf = (operation: Operation): string =>
  operation.kind === 'get' ? '' : `${operation.kind} ${operation.key} ${operation.value}`;

const writesIn = (commands: readonly Uint8Array[]): Operation[] =>
  commands.map(decodeCommand).flatMap((command) => plainWriteOf(command) ?? []);
