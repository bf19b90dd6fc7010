import { errorMessage } from '../../runtime/errors.js';
import { CommandFailure } from '../errors.js';

export const invalidInput = (message: string): CommandFailure =>
  new CommandFailure({ kind: 'invalid', message, outcome: 'not-executed' });

export const inputName = (path: string): string => (path === '-' ? 'standard input' : path);

export const unreadable = (path: string, error: unknown): CommandFailure =>
  invalidInput(`${inputName(path)} cannot be read: ${errorMessage(error)}`);
