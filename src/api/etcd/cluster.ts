import type {
  Member,
  MemberAddRequest,
  MemberListRequest,
  MemberUpdateRequest,
  ResponseHeader,
} from '../../../gen/etcdserverpb/rpc.js';
import { addressFromWire } from '../../replica/membership/handshake-wire.js';
import type { MemberListing } from '../../replica/membership/handshake.js';
import type { VoterChange } from '../../replica/membership/operations.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { VotersStatus } from '../../replica/status.js';
import type { Caller } from '../caller.js';
import { memberErrors, notOffered } from './errors.js';
import { Headers, memberNumber } from './header.js';

export type UrlScheme = 'http' | 'https';

/** `https` where connections need TLS. */
export interface UrlSchemes {
  readonly clients: UrlScheme;
  readonly peers: UrlScheme;
}

export interface MemberSettings {
  readonly schemes: UrlSchemes;
  /** By peer address: this replica, and the members that have not sent their own listing. */
  readonly listings?: ReadonlyMap<string, MemberListing> | undefined;
}

/** Clients connect to these URLs in place of those that they were given. Those of Unix sockets have no host. */
const urlOf = (scheme: UrlScheme, address: string): string =>
  address.startsWith('unix:') ? address : `${scheme}://${address}`;

interface Answer {
  readonly header: ResponseHeader;
  readonly members: Member[];
}

/** The service `etcdserverpb.Cluster`, without its transport. */
export class ClusterApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: Pick<
      ServiceBackend,
      'identity' | 'view' | 'status' | 'memberOperations' | 'helloProtocol'
    >,
    private readonly schemes: UrlSchemes,
    private readonly listings?: MemberSettings['listings'],
  ) {
    this.#headers = new Headers(backend);
  }

  async memberList({ linearizable }: MemberListRequest, caller: Caller): Promise<Answer> {
    if (linearizable) await caller.barrier();
    return this.#answer();
  }

  /** The new member counts in no majority before it runs and has caught up, so a wrong URL does no harm. */
  async memberAdd(
    { peerURLs, isLearner }: MemberAddRequest,
    signal: CancelSignal,
  ): Promise<Answer & { readonly member: Member | undefined }> {
    const announced = { id: undefined, address: this.#unusedAddress(peerURLs), becomesVoter: !isLearner };
    const id = await this.#operations.announce(announced, signal);
    const answer = this.#answer();
    const added = memberNumber(this.backend.identity.clusterId, id);
    return { ...answer, member: answer.members.find(({ ID }) => ID === added) };
  }

  async memberUpdate({ ID, peerURLs }: MemberUpdateRequest, signal: CancelSignal): Promise<Answer> {
    const address = this.#unusedAddress(peerURLs, ID);
    const { id } = this.#find(ID);
    await this.#operations.announce({ id, address, becomesVoter: false }, signal);
    return this.#answer();
  }

  async memberPromote({ ID }: Pick<Member, 'ID'>, signal: CancelSignal): Promise<Answer> {
    const { id, isLearner } = this.#find(ID);
    if (!isLearner) throw memberErrors.notLearner();
    return await this.#change({ add: [id], remove: [] }, signal);
  }

  async memberRemove({ ID }: Pick<Member, 'ID'>, signal: CancelSignal): Promise<Answer> {
    const { header, members } = await this.#change({ add: [], remove: [this.#find(ID).id] }, signal);
    // A replica that has removed itself stops with the members from before.
    return { header, members: members.filter((member) => member.ID !== ID) };
  }

  /** The members that this replica knows. */
  #answer(): Answer {
    return { header: this.#headers.current, members: this.#members() };
  }

  async #change(change: VoterChange, signal: CancelSignal): Promise<Answer> {
    await this.#operations.change(change, signal);
    return this.#answer();
  }

  get #operations(): NonNullable<ServiceBackend['memberOperations']> {
    const { memberOperations } = this.backend;
    if (memberOperations === undefined) throw notOffered('membership is managed by the view service');
    return memberOperations;
  }

  /** @throws CallError if a member other than `owner` has the address */
  #unusedAddress(urls: readonly string[], owner?: bigint): string {
    const address = addressOf(urls);
    const url = urlOf(this.schemes.peers, address);
    if (this.#members().some(({ ID, peerURLs }) => ID !== owner && peerURLs.includes(url)))
      throw memberErrors.urlsExist();
    return address;
  }

  /** @throws CallError */
  #find(ID: bigint) {
    const { clusterId, peers, voters } = this.backend.status();
    const peer = peers.find(({ id }) => memberNumber(clusterId, id) === ID);
    if (peer === undefined) throw memberErrors.notFound();
    return { ...peer, isLearner: isLearner(voters, peer.id) };
  }

  #members(): Member[] {
    const { clusterId, peers, voters } = this.backend.status();
    return peers.map(({ id, address, peerAddress }) => {
      const listing = this.backend.helloProtocol?.lastHello(id)?.listing ?? this.listings?.get(peerAddress);
      const { name = `replica-${id}`, clientUrls = [] } = listing ?? {};
      return {
        ID: memberNumber(clusterId, id),
        // Clients take a member without a name for one that has not started yet.
        name: address === undefined && isLearner(voters, id) ? '' : name,
        peerURLs: [urlOf(this.schemes.peers, peerAddress)],
        clientURLs:
          address === undefined || clientUrls.length > 0
            ? [...clientUrls]
            : [urlOf(this.schemes.clients, address)],
        isLearner: isLearner(voters, id),
      };
    });
  }
}

export const isLearner = (voters: VotersStatus | undefined, id: number): boolean =>
  voters !== undefined && ![...voters.ids, ...voters.leaving].some((voter) => voter === id);

/** A replica has one address for its peers. @throws CallError */
function addressOf([url = '', ...others]: readonly string[]): string {
  if (others.length > 0 || !/^(https?:\/\/|unix:)/.test(url)) throw memberErrors.invalidUrls();
  try {
    return addressFromWire('peer', url.replace(/^https?:\/\//, ''));
  } catch {
    throw memberErrors.invalidUrls();
  }
}
