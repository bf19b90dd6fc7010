import { expect } from 'chai';
import { ExchangeRequest, GroupServiceService as groupService } from '../../../gen/synod/group/v1/group.js';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import { ApiTransport } from '../../../src/sim/clusters/api-transport.js';
import { mapOf } from '../../../src/state/shards/map-versions.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedGroups } from '../../support/simulated-groups.js';

describe(`A group with shards below state version 18 (seed ${seed})`, () => {
  it('refuses other groups, and leaves its duties until the version is raised', async () => {
    const groups = new SimulatedGroups('omnipaxos', seed, 17);
    const { root, control } = groups;
    await groups.start(root);
    // The map lacks the client addresses, so the leader has the duty to announce them.
    const listed = { ...control.replica(1).group.describe(), clientAddresses: [] };
    const command = mapCommand({ $case: 'allow', value: { prefix: 't/', depth: 1 } }, listed);
    await control.run(root.earlierWrites!.send({ kind: 'shard', command }));
    const announced = () => mapOf(groups.latest(root).group.sharding).groups[0]?.clientAddresses;
    await control.pass(3000);
    expect(announced()).to.deep.equal([]);

    groups.kill(root);
    for (const machine of root.machines) root.upgrade(machine);
    control.boot(1);
    await control.pass(3000);
    const process = control.simulation.newProcess('other-group');
    const transport = new ApiTransport(root.clientEnds(process.name, process, 0)[0]!);
    const ended = new Promise<Error | undefined>((onEnd) => {
      const open = transport.duplex(groupService.exchange, {});
      open({ onMessage: () => onEnd(undefined), onEnd }).send(ExchangeRequest.decode(Buffer.alloc(0)));
    });
    const error = await control.run(ended);
    expect(error).to.have.property('reason', 'NOT_PROPOSED');
    expect(error?.message).to.include('closed for the upgrade from state version 17');

    control.boot(2, 3);
    await control.until(() => announced()?.length === 3);
  });
});
