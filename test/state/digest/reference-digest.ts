import type { WriteOperation } from '../../../src/state/operation.js';
import type { Membership } from '../../../src/replicated-log/membership.js';
import type { ReferenceReply, ReferenceSession, ReferenceState } from '../reference-state.js';

type Hash64 = readonly [first: bigint, second: bigint];

const uint32 = (value: bigint): bigint => BigInt.asUintN(32, value);
const rotateLeft = (value: bigint, bits: bigint): bigint => uint32(value << bits) | (value >> (32n - bits));
const initialHash: Hash64 = [0x2545f491n, 0x14057b7en];

const update = ([first, second]: Hash64, words: readonly bigint[]): Hash64 =>
  words.reduce<Hash64>(
    (state, word) => [
      uint32(rotateLeft(uint32((state[0] ^ word) * 0xcc9e2d51n), 13n) + 0x38495ab5n),
      uint32(rotateLeft(uint32((state[1] ^ word) * 0x1b873593n), 17n) + 0x561ccd1bn),
    ],
    [first, second],
  );

const units = (text: string): bigint[] => text.split('').map((unit) => BigInt(unit.charCodeAt(0)));
const number = (value: number): bigint[] => [uint32(BigInt(value)), BigInt(value) >> 32n];

const mix = (value: bigint): bigint => {
  const once = uint32((value ^ (value >> 16n)) * 0x85ebca6bn);
  const twice = uint32((once ^ (once >> 13n)) * 0xc2b2ae35n);
  return twice ^ (twice >> 16n);
};

const hashWords = (words: readonly bigint[]): Hash64 => {
  const [first, second] = update(initialHash, words);
  const mixedFirst = mix(uint32(first + second));
  return [mixedFirst, mix(second ^ mixedFirst)];
};

const sum = (hashes: readonly Hash64[]): Hash64 =>
  hashes.reduce<Hash64>((total, hash) => [uint32(total[0] + hash[0]), uint32(total[1] + hash[1])], [0n, 0n]);

const textWords = (text: string): bigint[] => [
  ...update(initialHash, units(text)),
  ...number(Buffer.byteLength(text)),
];

const entryHash = ([key, value]: readonly [string, string]): Hash64 =>
  hashWords([...units(key), ...number(key.length), ...textWords(value)]);

const kinds = ['put', 'append', 'put-hash', 'refused'];

const writeHash = ({ kind, key, value }: WriteOperation): Hash64 =>
  hashWords([...number(kinds.indexOf(kind) + 1), ...units(key), ...number(key.length), ...textWords(value)]);

/** The words of UTF-8: those of its groups of four bytes, and those of the rest and the length. */
function byteWords(text: string): readonly [groups: bigint[], rest: bigint[]] {
  const bytes = Buffer.from(text);
  const groups = Array.from({ length: bytes.length >> 2 }, (_, at) => BigInt(bytes.readUInt32LE(4 * at)));
  return [groups, [BigInt(`0x0${bytes.toString('hex', 4 * groups.length)}`), BigInt(bytes.length)]];
}

function bytesWriteHash({ kind, key, value }: WriteOperation): Hash64 {
  const [groups, rest] = byteWords(value);
  return hashWords([
    ...byteWords(key).flat(),
    ...update(initialHash, groups),
    ...rest,
    BigInt(kinds.indexOf(kind) + 1),
  ]);
}

const replyHash = ({ sequence, result, write, isHashedAsBytes }: ReferenceReply): Hash64 => {
  const { kind, previousValue } = { previousValue: '', ...result } as { kind: string; previousValue: string };
  const kindNumber = kinds.indexOf(kind) + 1;
  return hashWords([
    ...[sequence, kindNumber].flatMap(number),
    ...textWords(previousValue),
    ...(write === undefined ? [] : (isHashedAsBytes ? bytesWriteHash : writeHash)(write)),
  ]);
};

const sessionHash = ({ id, acknowledged, usedAt, replies }: ReferenceSession): Hash64 =>
  hashWords([...[id, acknowledged, usedAt, replies.length].flatMap(number), ...sum(replies.map(replyHash))]);

/** Computes the part of the digest that covers the membership, in hexadecimal. */
export const referenceMembershipHash = ({ nextId, epochs, replicas, replaceAfterMs }: Membership): string =>
  hashWords([
    ...[nextId, epochs.length].flatMap(number),
    ...epochs.flatMap((epoch) =>
      [epoch.number, epoch.firstSlot, epoch.voters.length, ...epoch.voters].flatMap(number),
    ),
    ...replicas.flatMap(({ id, directory = '', address }) => [
      ...number(id),
      ...[directory, address].flatMap((text) => [...units(text), ...number(text.length)]),
    ]),
    ...replicas.flatMap(({ id, becomesVoter }) => (becomesVoter ? [...units('voter'), ...number(id)] : [])),
    ...replicas.flatMap(({ id, listing }) =>
      (listing ? [listing.name, ...listing.clientUrls] : []).flatMap((text) => [
        ...units('listing'),
        ...number(id),
        ...units(text),
        ...number(text.length),
      ]),
    ),
    ...replicas.flatMap(({ id, loneClusterId }) =>
      loneClusterId ? [...units('lone'), ...number(id), ...units(loneClusterId)] : [],
    ),
    ...(replaceAfterMs === undefined ? [] : [...units('replace'), ...number(replaceAfterMs)]),
  ])
    .map((value) => hex(value, 8))
    .join('');

const hex = (value: bigint | number, digits: number): string => value.toString(16).padStart(digits, '0');

/** Computes the digest of a state from scratch, in hexadecimal. */
export const referenceDigest = (state: ReferenceState): string =>
  [
    ...sum([...state.values].map(entryHash)).map((value) => hex(value, 8)),
    ...sum(state.sessions.map(sessionHash)).map((value) => hex(value, 8)),
    hex(state.values.size, 8),
    hex(state.sessions.length, 8),
    ...[state.issued + 1, state.uses, state.stateVersion].map((value) => hex(value, 16)),
    ...(state.stateVersion === 1 ? [] : [hex(state.firstId, 16)]),
  ].join('');
