import { expect } from 'chai';
import { formatAddress, parseAddress } from '../../src/rpc/address.js';
import { listenAddresses, planListeners, planPrimaryBackupListeners } from '../../src/server/listeners.js';
import { OptionsError } from '../../src/bootstrap/members.js';
import { thrown } from '../support/rejection.js';

interface Given {
  readonly peers: string;
  readonly listen?: string;
  readonly fallback?: string;
}

function plan({ peers, listen, fallback }: Given, protection: Parameters<typeof planListeners>[1] = {}) {
  const parse = (text: string | undefined) => (text === undefined ? undefined : parseAddress(text));
  const addresses = { peers: parseAddress(peers), listen: parse(listen), fallback: parse(fallback) };
  const planned = planListeners(addresses, protection);
  return [
    planned.clients && formatAddress(planned.clients),
    planned.peers && formatAddress(planned.peers),
    planned.shared === 'peers',
  ];
}

const sameListener = [
  { peers: 'a:7101', listen: 'a:7101' },
  { peers: 'a:7101', listen: '0.0.0.0:7101' },
  { peers: '[::1]:7101', listen: '[::]:7101' },
  { peers: '[::1]:7101', listen: '0.0.0.0:7101' },
  { peers: 'localhost:7101', listen: '127.0.0.1:7101' },
  { peers: 'unix:/run/a', listen: 'unix:/run/a' },
];

describe('the listeners of a replica', () => {
  it('both serve clients without `listen`', () => {
    expect(plan({ peers: 'a:7201', fallback: 'a:7101' })).to.deep.equal(['a:7101', 'a:7201', true]);
    expect(plan({ peers: 'a:80' })).to.deep.equal([undefined, 'a:80', true]);
  });

  it('are one if `listen` receives the connections to the peer address', () => {
    for (const given of sameListener)
      expect(plan({ ...given, fallback: 'a:7001' })).to.deep.equal([undefined, given.listen, true]);
  });

  it('are apart with another `listen`', () => {
    for (const given of [
      { peers: 'a:7201', listen: 'a:7101' },
      { peers: 'a:7201', listen: '0.0.0.0:7101' },
      { peers: '10.0.0.1:7101', listen: '127.0.0.1:7101' },
      { peers: 'a:0', listen: 'a:0' },
      { peers: 'unix:/run/a.peer', listen: 'unix:/run/a' },
    ])
      expect(plan({ ...given, fallback: 'a:7101' })).to.deep.equal([given.listen, given.peers, false]);
  });

  const files = { cert: 'c', key: 'k', ca: 'a' };
  for (const protection of [{ tls: files }, { peerTls: files }, { access: 'file' }]) {
    it(`are always apart with the option ${Object.keys(protection).join()}`, () => {
      expect(plan({ peers: 'a:7201', fallback: 'a:7101' }, protection)).to.deep.equal([
        'a:7101',
        'a:7201',
        false,
      ]);
      for (const given of [{ peers: 'a:80' }, ...sameListener])
        expect(thrown(() => plan(given, protection), OptionsError).message).to.include('with --listen');
    });
  }
});

describe('the listeners of a primary/backup server', () => {
  const planOf = (...given: Parameters<typeof planPrimaryBackupListeners>) => {
    const planned = planPrimaryBackupListeners(...given);
    const { listen, peerListen } = listenAddresses(planned);
    return [listen, peerListen, planned.shared === 'clients'];
  };

  it('both serve other servers, unless another address is set', () => {
    expect(planOf({ address: 'a:7101' }, {})).to.deep.equal(['a:7101', 'a:7201', true]);
    expect(planOf({ address: 'a:7101', listen: '0.0.0.0:7101' }, {})).to.deep.equal([
      '0.0.0.0:7101',
      '0.0.0.0:7201',
      true,
    ]);
    expect(planOf({ address: 'a:7101', listen: 'b:7105' }, {})).to.deep.equal(['b:7105', 'b:7205', false]);
    expect(planOf({ address: 'a:7101', peerListen: 'a:7201' }, {})).to.deep.equal([
      'a:7101',
      'a:7201',
      false,
    ]);
  });

  it('are one if there is no port 100 above, or if `peerListen` is the address for clients', () => {
    expect(planOf({ address: 'a:65500' }, {})).to.deep.equal(['a:65500', 'a:65500', true]);
    expect(planOf({ address: 'a:7101', peerListen: 'a:7101' }, {})).to.deep.equal(['a:7101', 'a:7101', true]);
  });

  it('are always apart with TLS or an access file', () => {
    const files = { cert: 'c', key: 'k', ca: 'a' };
    for (const protection of [{ tls: files }, { peerTls: files }, { access: 'file' }]) {
      expect(planOf({ address: 'a:7101' }, protection)).to.deep.equal(['a:7101', 'a:7201', false]);
      expect(planOf({ address: 'a:7101', peerListen: 'a:7101' }, protection)[2]).to.equal(false);
      thrown(() => planOf({ address: 'a:65500' }, protection), RangeError);
    }
  });
});
