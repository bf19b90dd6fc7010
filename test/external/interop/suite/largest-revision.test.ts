import { expect } from 'chai';
import { forLoopback, TestAuthority } from '../../../support/certificates.js';
import { largeRevision, withLargeRevision } from '../../../support/largest-revision.js';
import { enableAuth, passwordOf } from '../../../support/users.js';
import { Program, selectedLanguages } from './program.js';

async function expectExactRevisions(program: Program, prefix: string, onlyWrites: boolean): Promise<void> {
  const call = async (text: string) => {
    const { outcome, words } = await program.request(text);
    expect(outcome, `${text}: ${words.join(' ')}`).to.equal('ok');
    return words;
  };
  const key = `${prefix}key`;
  await call(`put ${key} first`);
  const [storeRevision, , , modRevision] = await call(`list ${prefix}`);
  const revision = Number(modRevision);
  expect(revision).to.be.above(largeRevision);
  expect([storeRevision, modRevision]).to.deep.equal([`${revision}`, `${revision}`]);
  expect(await call(`txn ${key} ${revision - 1} ${key} stale`)).to.deep.equal(['false']);
  expect(await call(`txn ${key} ${revision} ${key} second`)).to.deep.equal(['true']);
  if (onlyWrites) return;
  const event = await new Promise((resolve) => {
    void program.request(`watch ${prefix} ${revision + 1}`, resolve).then(resolve);
  });
  expect(event).to.equal(`put ${key} second ${revision + 1}`);
  await call(`campaign ${prefix}election leader 60`);
}

describe('a cluster near the largest revision', () => {
  let authority: TestAuthority;
  before(() => (authority = new TestAuthority()));
  after(() => authority.remove());
  const withTls = () => ({ tls: authority.issue('server', forLoopback).identity, bcryptCost: 4 });

  for (const { name, commandLine, onlyWrites = false } of selectedLanguages())
    it(`gives exact revisions to the client ${name}`, () =>
      withLargeRevision(1, withTls, async (groups) => {
        groups.credentials = { tls: { ca: authority.ca } };
        await enableAuth((stub, request) => groups.call(stub as never, request));
        const login = [groups.endpoints(1).join(), authority.ca, 'shop', passwordOf('shop')];
        const program = new Program([...commandLine, ...login]);
        await expectExactRevisions(program, `shop/${name}/`, onlyWrites).finally(() => program.kill());
      }));
});
