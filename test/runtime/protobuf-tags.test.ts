import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { expect } from 'chai';
import { readdirSync, readFileSync } from 'node:fs';
import { declaredTags } from '../../src/runtime/protobuf.js';

const build = new URL('../../', import.meta.url);

const camelCase = (name: string): string =>
  name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());

describe('the tags of hand-written codecs', () => {
  it('are the field numbers in proto/, and differ in their first byte', async () => {
    const modules = readdirSync(new URL('src/', build), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.js'))
      .map((path) => new URL(`src/${path}`, build))
      .filter((url) => readFileSync(url, 'utf8').includes('tagsOf('));
    for (const url of modules) await import(url.href);
    expect(modules).not.to.be.empty;
    expect(declaredTags.length).to.be.at.least(modules.length);

    const descriptors = readFileSync(new URL('descriptors.binpb', build));
    const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
    for (const { message, tags } of declaredTags) {
      for (const [name, tag] of Object.entries(tags)) {
        const number = registry.getMessage(message)?.field[camelCase(name)]?.number;
        expect(tag, `${message}.${name}`).to.equal(number).and.to.be.below(32);
      }
    }
  });
});
