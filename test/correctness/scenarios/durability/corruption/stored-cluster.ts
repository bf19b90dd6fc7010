import type { EngineName } from '../../../../../src/replica/engine/engine.js';
import type { ReplicaId, Slot } from '../../../../../src/replicated-log/ids.js';
import type { Image } from './image-disk.js';

/** The directories of three replicas after a power cut, and the state that the cluster must reach from them. */
export interface StoredCluster {
  readonly engine: EngineName;
  readonly seed: number;
  /** The directory of the victim. */
  readonly image: Image;
  readonly peerImages: ReadonlyMap<ReplicaId, Image>;
  /** All chosen values, including those whose decision no replica has learned. */
  readonly chosen: ReadonlyMap<Slot, Uint8Array>;
  /** Last value of each key. */
  readonly entries: ReadonlyMap<string, string>;
}
