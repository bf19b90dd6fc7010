import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hashToken } from '../../../src/api/access/policy.js';
import { parsePolicy } from '../../../src/api/access/policy-document.js';

describe('docs/operate/security.md', () => {
  const codeBlock = async (language: string): Promise<string> => {
    const page = await readFile('docs/operate/security.md', 'utf8');
    const text = page.slice(page.indexOf('\n## Access control\n'));
    return new RegExp(`\`\`\`${language}\\n([^]*?)\`\`\``).exec(text)?.[1] ?? '';
  };

  it('has a valid access file', async () => {
    const policy = parsePolicy(await codeBlock('json'));
    expect(policy.userNamed('operator')?.isAdmin).to.equal(true);
    expect(policy.userNamed('shop')?.mayCompact).to.equal(false);
  });

  it('has commands that create a token and print its hash', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'synod-token-'));
    const { stdout } = await promisify(execFile)('sh', ['-c', await codeBlock('sh')], { cwd: directory });
    const token = await readFile(join(directory, 'shop.token'), 'utf8');
    await rm(directory, { recursive: true });
    expect(token).to.match(/^[\x21-\x7e]{44}\n$/);
    expect(stdout.split(' ')[0]).to.equal(Buffer.from(hashToken(token.trim())).toString('hex'));
  });
});
