import { identityFile } from '../../../../../src/replica/directory/identity.js';
import type { Random } from '../../../../../src/runtime/random.js';
import { sectorBytes } from '../../../../../src/storage/bytes.js';
import { frameHeaderBytes } from '../../../../../src/storage/wal/frame.js';
import { shuffled } from '../../random-choices.js';
import type { Image } from './image-disk.js';
import { segmentsOf, type FrameLocation, type SegmentLocation } from './segments.js';

export const damageKinds = ['flip', 'truncation', 'removal', 'lost write', 'misdirected write'] as const;
export type DamageKind = (typeof damageKinds)[number];

/** A change of one or more files of a directory. */
export interface Damage {
  readonly kind: DamageKind;
  /** The damaged file, or the first of them. */
  readonly file: string;
  readonly title: string;
  /** Offset of the changed byte, if only one changed. */
  readonly byte?: number;
  readonly apply: (image: Image) => Image;
}

const replaceFile = (image: Image, file: string, change: (bytes: Uint8Array) => Uint8Array): Image =>
  new Map(image).set(file, change(image.get(file)!));

const editFile = (image: Image, file: string, edit: (bytes: Uint8Array) => void): Image =>
  replaceFile(image, file, (bytes) => {
    const copy = bytes.slice();
    edit(copy);
    return copy;
  });

export const flip = (file: string, byte: number, bit: number): Damage => ({
  kind: 'flip',
  file,
  byte,
  title: `bit ${bit} of byte ${byte} of ${file} flipped`,
  apply: (image) => editFile(image, file, (bytes) => (bytes[byte]! ^= 1 << bit)),
});

/** Changes the length of a file. A longer file ends with zeros. */
export const truncation = (file: string, length: number): Damage => ({
  kind: 'truncation',
  file,
  title: `${file} truncated to ${length} bytes`,
  apply: (image) =>
    replaceFile(image, file, (bytes) => {
      const copy = new Uint8Array(length);
      copy.set(bytes.subarray(0, length));
      return copy;
    }),
});

const removal = (files: readonly string[]): Damage => ({
  kind: 'removal',
  file: files[0]!,
  title: `${files.join(' and ')} removed`,
  apply: (image) => new Map([...image].filter(([name]) => !files.includes(name))),
});

const lost = (file: string, offset: number, length: number, what: string): Damage => ({
  kind: 'lost write',
  file,
  title: `${what} of ${file} lost: ${length} bytes at offset ${offset}`,
  apply: (image) => editFile(image, file, (bytes) => bytes.fill(0, offset, offset + length)),
});

/** Removals of every file and every pair of files. */
export function removals(image: Image): Damage[] {
  const names = [...image.keys()];
  return names.flatMap((name, index) => [
    removal([name]),
    ...names.slice(index + 1).map((other) => removal([name, other])),
  ]);
}

/** Acknowledged writes that did not reach the disk. The old content is zero. */
export function lostWrites(image: Image): Damage[] {
  const sectors = [...image].flatMap(([name, bytes]) =>
    Array.from({ length: Math.ceil(bytes.length / sectorBytes) }, (_, index) => index * sectorBytes)
      .filter((offset) => bytes.subarray(offset, offset + sectorBytes).some((byte) => byte !== 0))
      .map((offset) => lost(name, offset, Math.min(sectorBytes, bytes.length - offset), 'one sector')),
  );
  const frames = segmentsOf(image).flatMap(({ name, frames, end }) =>
    frames.flatMap(({ offset, length, lsn }) => [
      lost(name, offset, length, `frame ${lsn}`),
      lost(name, offset, end - offset, `frame ${lsn} and all later ones`),
    ]),
  );
  const completeSegments = segmentsOf(image).map(({ name, end }) => lost(name, 0, end, 'everything'));
  return [...sectors, ...frames, ...completeSegments];
}

const shifts = [-3, -2, -1, 1, 2, 3, 7];

/**
 * Moves a frame to a wrong location and leaves zeros at the right one. Later writes to the wrong location are
 * preserved, because they would have overwritten the frame.
 */
function misdirected(
  segment: SegmentLocation,
  frame: FrameLocation,
  target: { readonly file: string; readonly shift: number; readonly isLater: (offset: number) => boolean },
): Damage {
  const { file, shift, isLater } = target;
  return {
    kind: 'misdirected write',
    file: segment.name,
    title: `frame ${frame.lsn} of ${segment.name} written ${shift} sectors later in ${file}`,
    apply: (image) => {
      const source = image.get(segment.name)!.slice(frame.offset, frame.offset + frame.length);
      const without = editFile(image, segment.name, (bytes) =>
        bytes.fill(0, frame.offset, frame.offset + frame.length),
      );
      return editFile(without, file, (bytes) => {
        for (let at = 0; at < source.length; at += sectorBytes) {
          const offset = frame.offset + shift * sectorBytes + at;
          const isInside = offset >= 0 && offset + sectorBytes <= bytes.length;
          if (isInside && !isLater(offset)) bytes.set(source.subarray(at, at + sectorBytes), offset);
        }
      });
    },
  };
}

/** Frames at a wrong offset of their file, or at the right offset of another file. */
export function misdirectedWrites(image: Image): Damage[] {
  const segments = segmentsOf(image);
  return segments.flatMap((segment, index) =>
    segment.frames.flatMap((frame) => {
      const frameEnd = frame.offset + frame.length;
      const isLater = (offset: number) => offset >= frameEnd && offset < segment.end;
      const within = shifts.map((shift) =>
        misdirected(segment, frame, { file: segment.name, shift, isLater }),
      );
      const laterNames = new Set(segments.slice(index + 1).map(({ name }) => name));
      const others = [...image.keys()].filter(
        (name) => name !== segment.name && !laterNames.has(name) && image.get(name)!.length >= frameEnd,
      );
      const elsewhere = others.map((file) =>
        misdirected(segment, frame, { file, shift: 0, isLater: () => false }),
      );
      return [...within, ...elsewhere];
    }),
  );
}

/** A random bit flip in every byte of every file, and every possible truncation. */
function* bytesAndLengths(image: Image, random: Random): Generator<Damage> {
  for (const [name, { length }] of image) {
    for (let at = 0; at < length; at += 1) {
      yield flip(name, at, random.below(8));
      yield truncation(name, at);
    }
    yield truncation(name, length + 1);
  }
}

export function* allDamage(image: Image, random: Random): Generator<Damage> {
  yield* removals(image);
  yield* lostWrites(image);
  yield* misdirectedWrites(image);
  yield* bytesAndLengths(image, random);
}

/** Selects at most `count` damages for each file and kind. */
function sampleOfEach(damages: readonly Damage[], count: number, random: Random): Damage[] {
  const groups = new Map<string, Damage[]>();
  for (const damage of shuffled(damages, random)) {
    const group = `${damage.kind} ${damage.file}`;
    const selected = groups.get(group) ?? [];
    if (selected.length < count) groups.set(group, [...selected, damage]);
  }
  return [...groups.values()].flat();
}

/** Upper bound of the headers and footers of files. */
const edgeBytes = 176;
/**
 * Critical locations: the identity, the headers of all segments and of some frames, both ends of a snapshot, the
 * records of every frame, and truncations between frames. For the last segment, every bit of its header and of its last
 * frame's header.
 */
function criticalDamage(image: Image, random: Random): Damage[] {
  const segments = segmentsOf(image);
  const last = segments.at(-1)!;
  const everyBit = (file: string, from: number, to: number) =>
    Array.from({ length: (to - from) * 8 }, (_, index) =>
      flip(file, from + Math.floor(index / 8), index % 8),
    );
  const everyByte = (file: string, from: number, to: number) =>
    Array.from({ length: to - from }, (_, index) => flip(file, from + index, random.below(8)));
  const headers = segments.flatMap(({ name, frames }) => {
    const { offset } = frames[random.below(frames.length)]!;
    return [...everyByte(name, 0, edgeBytes), ...everyByte(name, offset, offset + frameHeaderBytes)];
  });
  const records = segments.flatMap(({ name, frames }) =>
    frames.map(({ offset, payloadBytes }) =>
      flip(name, offset + frameHeaderBytes + random.below(payloadBytes), random.below(8)),
    ),
  );
  const between = segments.flatMap(({ name, frames }) =>
    frames.map(({ offset }) => truncation(name, offset)),
  );
  const others = [...image].filter(([name]) => name === identityFile || name.startsWith('snapshot-'));
  const edges = others.flatMap(([name, { length }]) => [
    ...everyByte(name, 0, edgeBytes),
    ...everyByte(name, length - edgeBytes, length),
  ]);
  const end = last.frames.at(-1)!;
  return [
    ...headers,
    ...records,
    ...between,
    ...edges,
    ...everyBit(last.name, 0, edgeBytes),
    ...everyBit(last.name, end.offset, end.offset + frameHeaderBytes),
  ];
}

/**
 * All removals, then in random order: `count` flips and truncations per file, half as many other ones, and critical
 * damage.
 */
export function sampleOfDamage(image: Image, random: Random, count: number): Damage[] {
  const writes = sampleOfEach([...lostWrites(image), ...misdirectedWrites(image)], count / 2, random);
  const bytes = [...image].flatMap(([name, { length }]) => [
    ...Array.from({ length: count }, () => flip(name, random.below(length), random.below(8))),
    ...Array.from({ length: count }, () => truncation(name, random.below(length))),
    ...[0, length - 1, length + 1].map((edge) => truncation(name, edge)),
  ]);
  return [...removals(image), ...shuffled([...writes, ...bytes, ...criticalDamage(image, random)], random)];
}
