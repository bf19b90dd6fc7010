import { Option } from 'commander';
import { clientOptions } from '../flags.js';

export const statusOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--wide', 'print all details, in long lines'),
  new Option('--watch', 'refresh every second until Ctrl-C'),
];
