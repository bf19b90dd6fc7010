// Reads a Linux program without running it. The offsets are those of the 64-bit structures in elf(5).

/** The magic number, ELFCLASS64 and ELFDATA2LSB. */
const identification = '\x7fELF\x02\x01';
/** The values of `e_machine`, with the names that Node.js and npm use. */
const cpus = { 62: 'x64', 183: 'arm64' };
const dynamicSectionType = 6;
const dynamicEntryBytes = 16;
const neededTag = 1;

const wordAt = (file, offset) => Number(file.readBigUInt64LE(offset));

export const isElf = (file) => file.toString('latin1', 0, 4) === identification.slice(0, 4);

/** Returns `x64` or `arm64`, or undefined for any other processor. */
export const cpuOf = (file) =>
  file.toString('latin1', 0, identification.length) === identification
    ? cpus[file.readUInt16LE(18)]
    : undefined;

function sectionsOf(file) {
  const tableOffset = wordAt(file, 40);
  const headerBytes = file.readUInt16LE(58);
  return Array.from({ length: file.readUInt16LE(60) }, (_, index) => {
    const header = tableOffset + index * headerBytes;
    const start = wordAt(file, header + 24);
    return {
      type: file.readUInt32LE(header + 4),
      content: file.subarray(start, start + wordAt(file, header + 32)),
      link: file.readUInt32LE(header + 40),
    };
  });
}

/** Returns the names of the shared libraries that a program needs. Throws a RangeError if the file is truncated. */
export function librariesOf(file) {
  const sections = sectionsOf(file);
  const dynamic = sections.find(({ type }) => type === dynamicSectionType);
  if (dynamic === undefined) return [];
  const strings = sections[dynamic.link].content;
  const names = [];
  for (let entry = 0; entry < dynamic.content.length; entry += dynamicEntryBytes) {
    if (wordAt(dynamic.content, entry) !== neededTag) continue;
    const start = wordAt(dynamic.content, entry + 8);
    names.push(strings.toString('latin1', start, strings.indexOf(0, start)));
  }
  return names;
}
