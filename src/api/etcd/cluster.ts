import type {
  Member,
  MemberAddRequest,
  MemberListRequest,
  MemberUpdateRequest,
  ResponseHeader,
} from '../../../gen/etcdserverpb/rpc.js';
import { addressFromWire } from '../../replica/membership/handshake-wire.js';
import type { MemberListing } from '../../replica/membership/handshake.js';
import { membersRefused, type VoterChange } from '../../replica/membership/operations.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import type { VotersStatus } from '../../replica/status.js';
import type { Caller } from '../../replicated-log/authors-wire.js';
import { addressOfUrl, schemeOfUrl, sortedUrls, urlWith } from '../../replicated-log/peer-urls.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { listedVoters } from '../../replicated-log/listed-voters.js';
import { memberErrors } from './errors.js';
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

interface Answer {
  readonly header: ResponseHeader;
  readonly members: Member[];
}

/** The service `etcdserverpb.Cluster`, without its transport. */
export class ClusterApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: Pick<
      VotingBackend,
      'identity' | 'view' | 'status' | 'memberOperations' | 'helloProtocol' | 'membership'
    >,
    private readonly schemes: UrlSchemes,
    private readonly listings?: MemberSettings['listings'],
  ) {
    this.#headers = new Headers(backend);
  }

  async memberList({ linearizable }: MemberListRequest, catchUp: () => Promise<unknown>): Promise<Answer> {
    if (linearizable) await catchUp();
    return this.#answer();
  }

  /** The new member counts in no majority before it runs and has caught up, so a wrong URL does no harm. */
  async memberAdd(
    { peerURLs, isLearner }: MemberAddRequest,
    signal: CancelSignal,
    caller?: Caller,
  ): Promise<Answer & { readonly member: Member | undefined }> {
    const announced = {
      id: undefined,
      ...this.#placeAt(this.#unusedUrls(peerURLs)),
      becomesVoter: !isLearner,
    };
    const id = await this.backend.memberOperations.announce(announced, signal, caller);
    const answer = this.#answer();
    const added = memberNumber(this.backend.identity.clusterId, id);
    return { ...answer, member: answer.members.find(({ ID }) => ID === added) };
  }

  async memberUpdate(
    { ID, peerURLs }: MemberUpdateRequest,
    signal: CancelSignal,
    caller?: Caller,
  ): Promise<Answer> {
    const urls = this.#unusedUrls(peerURLs, ID);
    const { id } = this.#find(ID);
    this.#checkSchemes(urls);
    await this.backend.memberOperations.announce(
      { id, ...this.#placeAt(urls), becomesVoter: false },
      signal,
      caller,
    );
    return this.#answer();
  }

  async memberPromote({ ID }: Pick<Member, 'ID'>, signal: CancelSignal, caller?: Caller): Promise<Answer> {
    const { id, isLearner } = this.#find(ID);
    if (!isLearner) throw memberErrors.notLearner();
    await this.backend.memberOperations.promote(id, signal, caller);
    return this.#answer();
  }

  async memberRemove({ ID }: Pick<Member, 'ID'>, signal: CancelSignal, caller?: Caller): Promise<Answer> {
    const change = { add: [], remove: [this.#find(ID).id] };
    const { header, members } = await this.#change(change, signal, caller).catch((error: unknown) => {
      if (!(error instanceof CallError) || error.reason !== 'MEMBERS_NOT_READY') throw error;
      // A voter is a moment behind. etcd's text for this reason is about learners, and its clients would not retry.
      throw new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: error.message });
    });
    // A replica that has removed itself stops with the members from before.
    return { header, members: members.filter((member) => member.ID !== ID) };
  }

  /** The members that this replica knows. */
  #answer(): Answer {
    return { header: this.#headers.current, members: this.#members() };
  }

  async #change(change: VoterChange, signal: CancelSignal, caller?: Caller): Promise<Answer> {
    await this.backend.memberOperations.change(change, signal, caller);
    return this.#answer();
  }

  /** @throws CallError if a URL is invalid, or a member other than `owner` has its address */
  #unusedUrls(given: readonly string[], owner?: bigint): string[] {
    if (given.length === 0) throw memberErrors.invalidUrls();
    const urls = sortedUrls(given.map(checkedUrl));
    const others = this.#members().filter(({ ID }) => ID !== owner);
    const taken = new Set(others.flatMap(({ peerURLs }) => peerURLs.map(addressOfUrl)));
    if (urls.some((url) => taken.has(addressOfUrl(url)))) throw memberErrors.urlsExist();
    return urls;
  }

  /** Only `synod etcd`, which has listings, dials a peer in another scheme than its own. */
  get #followsSchemes(): boolean {
    return this.listings !== undefined;
  }

  #placeAt(urls: readonly string[]): { readonly address: string; readonly urls: readonly string[] } {
    const [address = ''] = urls.map(addressOfUrl).sort();
    return { address, urls: this.#followsSchemes ? urls : sortedUrls(urls.map((url) => this.#dialled(url))) };
  }

  /** @throws CallError if a restart in the scheme of these URLs would cut the member off */
  #checkSchemes(urls: readonly string[]): void {
    if (this.#followsSchemes || urls.every((url) => url === urlWith(this.schemes.peers, url))) return;
    throw membersRefused(
      `all replicas of \`synod serve\` use ${this.schemes.peers} for peers; to change that, stop all and start them with the new flags`,
    );
  }

  /** The URL as this replica dials it. */
  #dialled(url: string): string {
    return this.#followsSchemes && schemeOfUrl(url) !== undefined ? url : urlWith(this.schemes.peers, url);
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
    return peers.map(({ id, address, peerAddress, peerUrls = [peerAddress] }) => {
      const listed = [peerAddress, ...peerUrls].map((url) => this.listings?.get(addressOfUrl(url)));
      const stored = this.backend.membership.replicas.find((replica) => replica.id === id)?.listing;
      const listing = this.backend.helloProtocol.lastHello(id)?.listing ?? stored ?? listed.find(Boolean);
      const { name = `replica-${id}`, clientUrls = [] } = listing ?? {};
      return {
        ID: memberNumber(clusterId, id),
        // Clients take a member without a name for one that has not started yet.
        name: address === undefined && stored === undefined && isLearner(voters, id) ? '' : name,
        peerURLs: sortedUrls(peerUrls.map((url) => this.#dialled(url))),
        clientURLs:
          address === undefined || clientUrls.length > 0
            ? [...clientUrls]
            : [urlWith(this.schemes.clients, address)],
        isLearner: isLearner(voters, id),
      };
    });
  }
}

export const isLearner = (voters: VotersStatus | undefined, id: number): boolean =>
  voters !== undefined && !listedVoters(voters).includes(id);

/** Returns the canonical form of a peer URL. @throws CallError */
function checkedUrl(url: string): string {
  const scheme = schemeOfUrl(url);
  if (scheme === undefined && !url.startsWith('unix:')) throw memberErrors.invalidUrls();
  try {
    return urlWith(scheme ?? 'http', addressFromWire('peer', addressOfUrl(url)));
  } catch {
    throw memberErrors.invalidUrls();
  }
}
