import { expect } from 'chai';
import { BcryptPasswords } from '../../src/server/bcrypt.js';
import { Cancellation } from '../../src/runtime/cancellation.js';

describe('passwords', () => {
  it('limit the attempts of one connection, and let another one pass them', async () => {
    const passwords = new BcryptPasswords(4);
    const client = () => ({ connection: {}, signal: new Cancellation() });
    const [guesser, hash] = [client(), await passwords.hash('right', client())];
    const guesses = Promise.allSettled(
      Array.from({ length: 300 }, () => passwords.matches('wrong', hash, guesser)),
    );
    expect(
      await Promise.race([passwords.matches('right', hash.replace('2a', '2y'), client()), guesses]),
    ).to.equal(true);
    const checked = (await guesses).flatMap((guess) => (guess.status === 'fulfilled' ? [guess.value] : []));
    expect(checked).to.deep.equal(Array(258).fill(false));
  });
});
