import { expect } from 'chai';
import * as fc from 'fast-check';
import { formatAddress, isLoopback, parseAddress, type Address } from '../../src/rpc/address.js';
import { onPlatform } from '../support/platform.js';
import { thrown } from '../support/rejection.js';

const port = fc.integer({ min: 0, max: 65535 });
const addresses: fc.Arbitrary<Address> = fc.oneof(
  fc.record({ kind: fc.constant('tcp' as const), host: fc.oneof(fc.ipV4(), fc.ipV6(), fc.domain()), port }),
  fc.record({
    kind: fc.constant('unix' as const),
    path: fc.stringMatching(/^\/[a-zA-Z0-9._-]([a-zA-Z0-9._/-]){0,40}$/),
  }),
);

describe('an address', () => {
  it('parses in every accepted form', () => {
    const forms: Record<string, Address> = {
      '127.0.0.1:80': { kind: 'tcp', host: '127.0.0.1', port: 80 },
      'replica-1.example:65535': { kind: 'tcp', host: 'replica-1.example', port: 65535 },
      '[::1]:0': { kind: 'tcp', host: '::1', port: 0 },
      '[fe80::1%eth0]:8001': { kind: 'tcp', host: 'fe80::1%eth0', port: 8001 },
      'unix:/run/synod.sock': { kind: 'unix', path: '/run/synod.sock' },
      'unix:///run/synod.sock': { kind: 'unix', path: '/run/synod.sock' },
    };
    for (const [text, address] of Object.entries(forms)) {
      expect(parseAddress(text), text).to.deep.equal(address);
    }
  });

  it('survives formatting and parsing', async () => {
    await fc.assert(
      fc.property(addresses, (address) => {
        expect(parseAddress(formatAddress(address))).to.deep.equal(address);
      }),
    );
  });

  for (const [platform, limitBytes] of [
    ['linux', 107],
    ['darwin', 103],
  ] as const)
    it(`is rejected with the limit if the socket path is too long for ${platform}`, () =>
      onPlatform(platform, () => {
        const longest = '/'.padEnd(limitBytes, 'a');
        expect(parseAddress(`unix:${longest}`)).to.deep.equal({ kind: 'unix', path: longest });
        for (const path of [`${longest}a`, `/${'é'.repeat((limitBytes + 1) / 2)}`]) {
          expect(thrown(() => parseAddress(`unix:${path}`), RangeError).message)
            .to.include(path)
            .and.to.include(`the limit is ${limitBytes}`);
        }
        return Promise.resolve();
      }));

  it('is rejected with its text and the accepted forms', () => {
    const wrong = [
      '',
      'host',
      'host:',
      ':80',
      'host:port',
      'host:65536',
      'host:123456',
      'host:-1',
      '::1:80',
      '[host]:80',
      '[::1]',
      'a b:80',
      'http://host:80',
      'unix:',
      'unix:/',
      'unix:relative.sock',
      '127.0.0.1:80 ',
      'a\u001b[31m:80',
      'unix:/run/\nsynod.sock',
    ];
    for (const text of wrong) {
      const { message } = thrown(() => parseAddress(text), RangeError);
      expect(message).to.include(JSON.stringify(text)).and.to.include('HOST:PORT');
    }
  });

  it('is loopback if only this machine can reach it', () => {
    for (const text of ['127.0.0.1:1', '127.1.2.3:1', 'localhost:1', '[::1]:1', 'unix:/run/synod.sock']) {
      expect(isLoopback(parseAddress(text)), text).to.equal(true);
    }
    for (const text of ['0.0.0.0:1', '10.0.0.1:1', '[::]:1', 'localhost.example:1', '127.0.0.1.example:1']) {
      expect(isLoopback(parseAddress(text)), text).to.equal(false);
    }
  });
});
