import { expect } from 'chai';
import { Phase, Step, type Piece } from '../../gen/synod/shard/v1/state.js';
import { LocalGroup, type LocalGroupOptions } from '../../src/replica/shards/local-group.js';
import { Mover } from '../../src/replica/shards/mover.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { seededRandom } from '../../src/runtime/random.js';
import { revisionOf } from '../../src/state/mvcc/version.js';
import { holdingOf } from '../../src/state/shards/holdings.js';
import { moveNumber, nextPiece, twoGroups, type GroupState } from '../state/shards/two-groups.js';
import { deleteCommand } from '../support/commands.js';

const move = moveNumber(1);

const keysOf = ({ store }: GroupState) =>
  Array.from(store.range({ key: 'a', end: 'b' }), (found) => [found.key, found.value, revisionOf(found)]);

describe('the replica that copies a range', () => {
  let one: GroupState, two: GroupState;
  beforeEach(() => {
    [one, two] = twoGroups();
    one.reloads = two.reloads = false;
    for (let count = 0; count < 600; count += 1) {
      // The first keys are older than the base of the move, and the others follow as changes.
      if (count === 300) one.shard({ kind: { $case: 'compact', value: one.store.revision } });
      one.apply(one.appending(`a${count}`));
    }
  });

  /** Runs the move on a machine so slow that each slice ends at once. Returns the keys at the release. */
  async function run(hooks: { onPause?: () => void; beforeImport?: (piece: Piece) => void }) {
    let nowMs = 0;
    const clock = {
      now: () => (nowMs += 10),
      sleep: (ms: number) => Promise.resolve(ms === 0 && hooks.onPause?.()),
    };
    const local = new LocalGroup({
      settings: { clock, random: seededRandom(1), logger: silentLogger, pieceBytes: 40_000 },
      ...{ state: one.state, registry: { me: 1 }, leader: () => 1, closing: new Cancellation() },
    } as unknown as LocalGroupOptions);
    let released: unknown;
    await new Mover(move, local, (group, command) => {
      const { step, piece } = command.kind?.$case === 'step' ? command.kind.value : {};
      if (piece !== undefined) hooks.beforeImport?.(piece);
      if (step === Step.RELEASE) released = keysOf(one);
      return Promise.resolve((group === 1 ? one : two).shard(command));
    }).run();
    return released;
  }

  it('serves writes while it reads a piece, and loses none of them', async () => {
    let [pauses, pieces] = [0, 0];
    const onPause = () => {
      pauses += 1;
      const key = `a${(37 * pauses) % 700}`;
      one.apply(pauses % 3 === 0 ? deleteCommand(one.nextSession(), key) : one.appending(key));
    };
    const released = await run({ onPause, beforeImport: () => (pieces += 1) });
    expect(keysOf(two)).to.deep.equal(released);
    expect(pauses).to.be.above(3 * pieces);
  });

  it('continues from the cursor of the target after another replica has sent a shorter piece', async () => {
    const beforeImport = ({ next }: Piece) => {
      if (next!.pieces % 3 === 0) two.step(move, Step.IMPORT, { piece: nextPiece(one, two, move) });
    };
    const released = await run({ beforeImport });
    expect(keysOf(two)).to.have.length(600).and.deep.equal(released);
  });

  it('sends no piece of a move that is cancelled during the read', async () => {
    const sent: Piece[] = [];
    await run({ onPause: () => one.step(move, Step.CANCEL), beforeImport: (piece) => sent.push(piece) });
    expect(sent).to.deep.equal([]);
    expect(holdingOf(one.state.administration.sharding!, move)!.phase).to.equal(Phase.CANCELLED);
  });
});
