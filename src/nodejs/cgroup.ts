/**
 * The kernel enforces the memory limits of all cgroups above a process, such as that of a pod or of a systemd slice. Node.js reports only
 * the limit of the innermost one.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path/posix';

/** A cgroup file system has a part of the hierarchy, which begins at `top`. */
interface Mount {
  readonly top: string;
  readonly directory: string;
}

/** Empty if the file is missing or protected, as on other systems than Linux. */
function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** The list of mounts has octal escapes for spaces and backslashes. */
const unescaped = (path: string): string =>
  path.replaceAll(/\\([0-7]{3})/g, (_, digits: string) => String.fromCodePoint(Number.parseInt(digits, 8)));

const namesIn = (path: string): string[] => path.split('/').filter((name) => name !== '');

function mountsOf(mountInfo: string, isVersion2: boolean): Mount[] {
  return mountInfo.split('\n').flatMap((line) => {
    const [place = '', fileSystem = ''] = line.split(' - ');
    const [top = '', directory = ''] = place.split(' ').slice(3);
    const [type, , options = ''] = fileSystem.split(' ');
    const matches = isVersion2
      ? type === 'cgroup2'
      : type === 'cgroup' && options.split(',').includes('memory');
    return matches ? { top: unescaped(top), directory: unescaped(directory) } : [];
  });
}

/** The directories of a cgroup and of its visible parents, the innermost first. */
function directoriesOf(cgroup: string, { top, directory }: Mount): string[] {
  const topNames = namesIn(top);
  const names = namesIn(cgroup);
  if (topNames.some((name, index) => name !== names[index])) return [];
  const below = names.slice(topNames.length);
  // The process is outside its cgroup namespace, so the visible limits are not its own.
  if (below.includes('..')) return [];
  const directories = below.map((_, index) => join(directory, ...below.slice(0, index + 1)));
  return [directory, ...directories].toReversed();
}

/** Version 2 has `max` for no limit, and version 1 a number near 2^63. */
function limitFrom(text: string | undefined): number {
  const bytes = Number(text);
  return Number.isSafeInteger(bytes) && bytes > 0 ? bytes : Infinity;
}

/** Above `memory.high`, the kernel almost stops a process that cannot free memory. */
const limitsOfVersion2 = (directories: readonly string[]): number[] =>
  directories.flatMap((directory) =>
    ['memory.max', 'memory.high'].map((name) => limitFrom(readText(join(directory, name)))),
  );

/** The statistics have the lowest limit that applies, including those of parents that a container cannot see. */
function limitsOfVersion1([own]: readonly string[]): number[] {
  if (own === undefined) return [];
  const inherited = /^hierarchical_memory_limit (\d+)$/m.exec(readText(join(own, 'memory.stat')))?.[1];
  return [limitFrom(inherited), limitFrom(readText(join(own, 'memory.limit_in_bytes')))];
}

/**
 * The lowest memory limit of the cgroup of this process and of its parents; infinite if there is none.
 * @param root the directory that contains `proc` and the mounts
 */
export function cgroupLimitBytes(root = '/'): number {
  const mountInfo = readText(join(root, 'proc/self/mountinfo'));
  const memberships = readText(join(root, 'proc/self/cgroup')).matchAll(/^\d+:([^:\n]*):(.*)$/gm);
  const limits = [...memberships].flatMap(([, controllers = '', cgroup = '']) => {
    const isVersion2 = controllers === '';
    if (!isVersion2 && !controllers.split(',').includes('memory')) return [];
    return mountsOf(mountInfo, isVersion2).flatMap((mount) => {
      const directories = directoriesOf(cgroup, mount).map((directory) => join(root, directory));
      return isVersion2 ? limitsOfVersion2(directories) : limitsOfVersion1(directories);
    });
  });
  return Math.min(...limits);
}
