import { Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import { promisify } from 'node:util';
import {
  GroupRequest,
  GroupServiceService,
  Report,
  type ExchangeRequest,
  type ExchangeResponse,
  type Load,
} from '../../gen/synod/group/v1/group.js';
import { Phase, ShardResult } from '../../gen/synod/shard/v1/state.js';
import { noResult } from '../../src/state/shards/commands.js';
import { noKeys } from '../../src/state/shards/holdings.js';
import { cursorAt } from '../../src/state/shards/move-steps.js';

/** The leaders of many groups, each at a port of its own. They accept empty shards, and report rising revisions and given loads. */
export class ImitatedGroups {
  readonly addresses: string[] = [];
  /** By address. */
  readonly loads = new Map<string, Load[]>();
  levels = 0;
  readonly #server = new Server();

  async listen(count: number): Promise<void> {
    const exchange = (call: ServerDuplexStream<ExchangeRequest, ExchangeResponse>): void => {
      call.on('data', ({ calls }: ExchangeRequest) => {
        const results = calls.map(({ tag, request }) => ({
          tag,
          error: undefined,
          response: Buffer.from(this.#respond(call.getHost(), GroupRequest.decode(request))),
        }));
        call.write({ results, leader: '' });
      });
    };
    this.#server.addService(GroupServiceService, { exchange });
    const bind = promisify(this.#server.bindAsync.bind(this.#server));
    while (this.addresses.length < count)
      this.addresses.push(`127.0.0.1:${await bind('127.0.0.1:0', ServerCredentials.createInsecure())}`);
  }

  close(): void {
    this.#server.forceShutdown();
  }

  #respond(address: string, { kind }: GroupRequest): Uint8Array {
    if (kind?.$case === 'level') {
      this.levels += 1;
      const loads = (kind.value.wantsLoads ? this.loads.get(address) : undefined) ?? [];
      return Report.encode({
        revision: kind.value.revision + 1024,
        loads,
        silentGroups: [],
        quotas: [],
      }).finish();
    }
    if (kind?.$case === 'command' && kind.value.kind?.$case === 'step') {
      const { piece, move } = kind.value.kind.value;
      const holding = {
        ...noKeys,
        phase: piece?.isLast ? Phase.COMPLETE : Phase.INCOMING,
        cursor: piece?.next ?? cursorAt(move?.start ?? ''),
      };
      return ShardResult.encode({ ...noResult, holding }).finish();
    }
    const group = {
      number: 0,
      clusterId: address,
      peerAddresses: [address],
      clientAddresses: [],
      isDraining: false,
    };
    return ShardResult.encode({ ...noResult, group }).finish();
  }
}
