import type { Option } from 'commander';
import { serveOptions } from '../serve/flags.js';

/** The settings of a configuration file, by name. Each flag of `serve` is one, so that the two cannot differ. */
export const settings = (): ReadonlyMap<string, Option> =>
  new Map(serveOptions().flatMap((option) => (option.name() === 'config' ? [] : [[option.name(), option]])));

export const takesValue = ({ required, optional }: Option): boolean => required || optional;

/** Whether the flag takes comma-separated values, which a file can write as a sequence. */
export const takesList = ({ flags }: Option): boolean => /<(list|addresses|names)>$/.test(flags);

/** The JSON Schema of a configuration file. It describes names and types; the syntax of values is left to the flags. */
export const configSchema = () => ({
  $schema: 'http://json-schema.org/draft-07/schema#',
  title: 'Configuration of a Synod replica',
  type: 'object',
  additionalProperties: false,
  properties: Object.fromEntries(
    [...settings()].map(([name, option]) => [
      name,
      { description: option.description, ...typeOf(option), default: defaultOf(option) },
    ]),
  ),
});

function typeOf(option: Option) {
  if (!takesValue(option)) return { type: 'boolean' };
  if (option.argChoices !== undefined) return { enum: option.argChoices };
  if (takesList(option)) return { type: ['array', 'string'], items: { type: 'string' }, minItems: 1 };
  return { type: ['string', 'number'] };
}

const defaultOf = (option: Option): unknown =>
  option.defaultValue === undefined ? undefined : (option.defaultValueDescription ?? option.defaultValue);
