import type { ReplicaId } from '../../replicated-log/ids.js';
import type { HelloProtocol } from '../membership/handshake.js';
import type { DiskHealth } from './disk-health.js';

export interface MemberDisksOptions {
  readonly me: ReplicaId;
  /** Undefined if this replica runs in memory. */
  readonly ownLog: { readonly hasSpace: boolean } | undefined;
  readonly ownDisk: Pick<DiskHealth, 'isHanging'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello'>;
}

/** The condition of each member's disk. A replica sees its own, and knows those of its peers from their last Hellos. */
export class MemberDisks {
  constructor(private readonly options: MemberDisksOptions) {}

  /** Whether the disk of a member is full or hangs. */
  cannotWrite(id: ReplicaId): boolean {
    return this.isFull(id) || this.isHanging(id);
  }

  isHanging(id: ReplicaId): boolean {
    const { me, ownDisk, helloProtocol } = this.options;
    const disk = id === me ? ownDisk : helloProtocol.lastHello(id)?.disk;
    return disk?.isHanging === true;
  }

  isFull(id: ReplicaId): boolean {
    const { me, ownLog, helloProtocol } = this.options;
    return id === me ? ownLog?.hasSpace === false : helloProtocol.lastHello(id)?.isDiskFull === true;
  }
}
