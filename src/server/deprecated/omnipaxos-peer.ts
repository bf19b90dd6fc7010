import { OmnipaxosPeer as Engine } from '../../engines/omnipaxos/peer.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Duplex } from '../../rpc/call.js';
import { fromExchange, toExchange, type GivenExchange, type ReceivedExchange } from './omnipaxos-messages.js';
import { viewOf } from './omnipaxos-view.js';
import { Roster } from './roster.js';

type Happening =
  | { readonly kind: 'behind'; readonly peer: ReplicaId; readonly floor: Slot }
  | { readonly kind: 'confirmed'; readonly peer: ReplicaId; readonly number: number };

interface StreamEvents {
  readonly onMessage: (exchange: GivenExchange) => void;
  readonly onEnd: (error: Error | undefined) => void;
  /** The name of `onMessage` in the first release. */
  readonly received: (exchange: GivenExchange) => void;
  /** The name of `onEnd` in the first release. */
  readonly ended: (error: Error | undefined) => void;
}

/** A peer of the OmniPaxos library, which also has the member names of the first release. */
export class OmnipaxosPeer extends Engine {
  /** @deprecated Use `registry`. */
  readonly roster = new Roster(this.registry);
  /** @deprecated Use `core`. */
  readonly replica = viewOf(this.core);

  override accept(stream: Duplex<ReceivedExchange>): StreamEvents {
    const events = super.accept({
      send: (exchange) => stream.send(fromExchange(exchange)),
      get pendingBytes() {
        return stream.pendingBytes;
      },
      end: (error) => stream.end(error),
    });
    const onMessage = (exchange: GivenExchange): void => events.onMessage(toExchange(exchange));
    return { onMessage, onEnd: events.onEnd, received: onMessage, ended: events.onEnd };
  }

  /** @deprecated Use `confirmLeadership`. */
  confirm(number: number): void {
    this.confirmLeadership(number);
  }

  /** @deprecated Use `onLeadershipChange`. */
  onLeadership(listener: () => void): void {
    this.onLeadershipChange(listener);
  }

  /** @deprecated Use `onCoreEvent`, where `behind` is named `compacted`. */
  onHappening(listener: (happening: Happening) => void): void {
    this.onCoreEvent((event) => {
      if (event.kind === 'confirmed') listener(event);
      else if (event.kind === 'compacted') listener({ ...event, kind: 'behind' });
    });
  }

  /** @deprecated Use `truncate`. */
  cut(through: Slot): Promise<void> {
    return this.truncate(through);
  }

  /** @deprecated Use `installSnapshot`. */
  install(through: Slot, installed?: () => void): Promise<void> {
    return this.installSnapshot(through, installed);
  }
}
