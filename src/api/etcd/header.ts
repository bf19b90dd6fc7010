import { ResponseHeader } from '../../../gen/etcdserverpb/rpc.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { Hasher } from '../../runtime/hash.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';

/** A number of 64 bits that identifies a text. Never 0, which means "none" to clients of etcd. */
function numberOf(text: string): bigint {
  const { first, second } = new Hasher().text(text).finish();
  return (BigInt(first >>> 0) << 32n) | BigInt(second >>> 0) || 1n;
}

/** The number by which etcd clients know a cluster, derived from its id. */
export const clusterNumber = (clusterId: string): bigint => numberOf(clusterId);

/** The number by which etcd clients know a replica. Small numbers stay unknown, as in etcd. */
export const memberNumber = (clusterId: string, replica: number): bigint =>
  numberOf(`${clusterId}/${replica}`);

export const headerTags = tagsOf('etcdserverpb.ResponseHeader', { revision: 3, raftTerm: 4 });

const encodeHeader = Writer.encoder((writer, ids: Uint8Array, revision: number, round: number) =>
  writer.fields(ids).number(headerTags.revision, revision).number(headerTags.raftTerm, round),
);

/** Headers of responses. */
export class Headers {
  #clusterId = '';
  #rootClusterId = '';
  #ids = { clusterId: 0n, memberId: 0n };
  #encodedIds = new Uint8Array();
  /** Reads and events come in groups with one revision. */
  #last: { readonly revision: number; readonly round: number; readonly bytes: Uint8Array } | undefined;

  constructor(private readonly backend: Pick<ServiceBackend, 'identity' | 'view'>) {}

  at(revision: number): ResponseHeader {
    const round = this.#currentRound();
    return { ...this.#ids, revision: BigInt(revision), raftTerm: BigInt(round) };
  }

  /** The header with the revision of the local state. */
  get current(): ResponseHeader {
    return this.at(this.backend.view().revision);
  }

  /** The bytes of `at(revision)`. */
  encodedAt(revision: number): Uint8Array {
    const round = this.#currentRound();
    if (this.#last?.revision !== revision || this.#last.round !== round)
      this.#last = { revision, round, bytes: encodeHeader(this.#encodedIds, revision, round) };
    return this.#last.bytes;
  }

  /** Updates the numbers of cluster and member, and returns the round of the leader. */
  #currentRound(): number {
    const { clusterId, rootClusterId = clusterId, replica, round } = this.backend.identity;
    if (clusterId !== this.#clusterId || rootClusterId !== this.#rootClusterId) {
      this.#rootClusterId = rootClusterId;
      this.#clusterId = clusterId;
      this.#last = undefined;
      this.#ids = { clusterId: clusterNumber(rootClusterId), memberId: memberNumber(clusterId, replica) };
      this.#encodedIds = ResponseHeader.encode({ ...this.#ids, revision: 0n, raftTerm: 0n }).finish();
    }
    return round;
  }
}
