import { expect } from 'chai';
import { Group, type ShardCommand } from '../../../gen/synod/shard/v1/state.js';
import { initialAdministration, needsAccessFile } from '../../../src/state/administration.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { encodeAdministration } from '../../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { firstMap } from '../../../src/state/shards/map.js';
import { isUntouched } from '../../../src/state/shards/origin.js';
import { DrivenState } from '../driven-state.js';

function stateOfVersion(initialStateVersion: number) {
  const driven = new DrivenState();
  driven.state = new KeyValueStateMachine({
    sessionParameters: defaultSessionParameters,
    initialStateVersion,
  });
  driven.apply({ kind: 'open-session', idOffset: 0 });
  return driven;
}

describe('the mark of an access file', () => {
  it('is set only from state version 18 on, and survives a snapshot', () => {
    const driven = stateOfVersion(17);
    driven.change('protect');
    expect(needsAccessFile(driven.state.administration)).to.equal(false);
    driven.apply({ kind: 'raise-version', stateVersion: 18 });
    driven.change('protect');
    driven.reload();
    expect(needsAccessFile(driven.state.administration)).to.equal(true);
  });

  it('is taken from a copy of the users only once the group has state version 18', () => {
    const driven = stateOfVersion(17);
    const apply = (kind: ShardCommand['kind']) => driven.apply({ kind: 'shard', command: { kind } });
    const auth = { ...initialAuth, revision: 2, isProtected: true } as const;
    const administration = Buffer.from(encodeAdministration({ ...initialAdministration, auth, fence: 1 }));
    const groups = [1, 2].map((number) => ({
      ...Group.decode(Buffer.alloc(0)),
      number,
      clusterId: `${number}`,
    }));
    const map = { ...firstMap(groups[0]!), groups };
    const copy = { $case: 'copy', value: { group: 2, map, administration, revision: 1 } } as const;
    apply({ $case: 'enrol', value: 'root' });
    apply(copy);
    expect(driven.state.administration.auth).to.deep.equal({ ...initialAuth, revision: 2 });
    driven.apply({ kind: 'raise-version', stateVersion: 18 });
    apply(copy);
    expect(driven.state.administration.auth).to.deep.equal(auth);
  });

  it('leaves a restored cluster fit to replace a lost group', () => {
    const driven = new DrivenState();
    driven.state.beginCluster(1);
    driven.apply({ kind: 'open-session', idOffset: 0 });
    driven.change('protect');
    const { administration, versions } = driven.state;
    expect(needsAccessFile(administration)).to.equal(true);
    expect(isUntouched(administration.origin!, administration, versions)).to.equal(true);
  });

  for (const isEnabled of [true, false])
    it(`${isEnabled ? 'stays after' : 'ends with'} an import whose source has authentication ${isEnabled ? 'on' : 'off'}`, () => {
      const driven = new DrivenState();
      driven.change('protect');
      const actions: ImportAction[] = [
        { kind: 'begin', compactRevision: 0 },
        { kind: 'finish', auth: { ...initialAuth, isEnabled } },
      ];
      for (const [index, action] of actions.entries()) {
        driven.apply({ kind: 'import', run: 'run', number: index + 1, action });
        expect(needsAccessFile(driven.state.administration)).to.equal(false);
      }
      expect(driven.state.administration.isImporting).to.equal(false);
      expect(driven.state.administration.auth.isProtected === true).to.equal(isEnabled);
    });
});
