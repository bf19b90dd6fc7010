import { fromBinary, type DescMessage } from '@bufbuild/protobuf';
import { reflect } from '@bufbuild/protobuf/reflect';
import { expect } from 'chai';
import { pathOf } from '../fuzz/services.js';
import { planOf, randomFor } from './plan.js';
import { clientMethods, RequestWriter } from './requests.js';
import { fieldKinds, methodNames } from './surface.js';

/** The requests of all methods, and the messages within them. */
async function requestTypes(): Promise<DescMessage[]> {
  const types = new Set((await clientMethods()).map(({ input }) => input));
  for (const { fields } of types)
    for (const { message } of fields) if (message !== undefined) types.add(message);
  return [...types];
}

describe('the requests of make stress', () => {
  it('cover every method of the protos', async () => {
    const listed = Object.entries(methodNames).flatMap(([service, names]) =>
      names.map((name) => `/${service}/${name}`),
    );
    expect(listed).to.have.members((await clientMethods()).map(pathOf));
  });

  it('have a kind of value for every field of a request', async () => {
    const listed = Object.entries(fieldKinds).flatMap(([type, kinds]) =>
      Object.keys(kinds).map((name) => `${type}.${name}`),
    );
    const declared = (await requestTypes()).flatMap(({ typeName, fields }) =>
      fields.map(({ name }) => `${typeName}.${name}`),
    );
    expect(listed).to.have.members(declared);
  });

  it('are well-formed, and set every field', async () => {
    const { data } = planOf(1, { groups: 1, isShort: true, features: ['small-keys'] });
    const writer = new RequestWriter(randomFor(1, 'methods'), data, 'vacant');
    for (const type of await requestTypes()) {
      let unset = type.fields;
      for (let count = 0; count < 200 && unset.length > 0; count += 1) {
        const request = reflect(type, fromBinary(type, writer.request(type)));
        unset = unset.filter((field) => !request.isSet(field));
      }
      expect(
        unset.map(({ name }) => name),
        type.typeName,
      ).to.deep.equal([]);
    }
  });
});
