import { Option } from 'commander';
import { clientOptions, parseWholeNumber, withUsageError } from '../flags.js';

const prefixOption = (effect: string) => new Option('--prefix', effect);

export const deleteOptions = (): Option[] => [
  ...clientOptions(),
  prefixOption('delete all keys that begin with the argument'),
];

export const listOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--values', 'print the values too, after a tab'),
];

export const watchOptions = (): Option[] => [
  ...clientOptions(),
  prefixOption('watch all keys that begin with the argument'),
  new Option('--from-revision <revision>', 'begin with earlier changes').argParser(
    withUsageError((text) => parseWholeNumber(text, 1, Number.MAX_SAFE_INTEGER)),
  ),
];

/** The largest of etcd. */
const ttlLimitSeconds = 9_000_000_000;

export const parseTtl = withUsageError((text) => parseWholeNumber(text, 1, ttlLimitSeconds));

/** Parses the hexadecimal id of a lease, as `etcdctl` prints it, to a decimal one. */
export const parseLease = withUsageError((text) => {
  if (/^[\da-f]{1,16}$/i.test(text)) return String(BigInt.asIntN(64, BigInt(`0x${text}`)));
  throw new RangeError('Expected the id of a lease, up to 16 hexadecimal digits');
});

export const leaseOption = (): Option =>
  new Option('--lease <id>', 'delete the key when this lease ends').argParser(parseLease);

export const keepAliveOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--once', 'renew the lease once, and exit'),
];

export const lockOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--ttl <seconds>', 'time after which others go on if this machine stops')
    .default(10)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, 86_400))),
];
