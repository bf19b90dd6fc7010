// What a shell needs to know about the commands. It is read from their parser, so the two cannot differ.

import type { Command, Option } from 'commander';
import { isSwitch, mappedFlags } from '../etcd/flag-table.js';

/** What to offer for a value. An empty list stands for free text. */
export type Values = 'file' | 'directory' | readonly string[];

interface Described {
  readonly name: string;
  readonly description: string;
}

export interface Flag extends Described {
  /** Undefined for a switch. */
  readonly values: Values | undefined;
}

export interface Syntax {
  /** The words of the command, beginning with `synod`. */
  readonly path: readonly string[];
  readonly subcommands: readonly Described[];
  readonly flags: readonly Flag[];
  readonly operands: readonly {
    readonly name: string;
    readonly isVariadic: boolean;
    readonly values: Values;
  }[];
}

/** Lists a command and all that are below it. */
export function syntaxOf(command: Command, parent?: Syntax): Syntax[] {
  const help = command.createHelp();
  const path = [...(parent?.path ?? []), command.name()];
  // The flags of a group such as `etcdutl` apply to its commands. Those of the program are of no use there.
  const inherited = parent !== undefined && parent.path.length > 1 ? parent.flags : [];
  const flags = [
    ...help.visibleOptions(command).flatMap(flagsOf),
    ...inherited,
    ...(command.name() === 'etcd' ? etcdFlags() : []),
  ];
  const own: Syntax = {
    path,
    subcommands: command.commands.map((child) => ({ name: child.name(), description: child.description() })),
    flags: [...new Map(flags.map((flag) => [flag.name, flag])).values()],
    operands: command.registeredArguments.map((argument) => ({
      name: argument.name(),
      isVariadic: argument.variadic,
      values: argument.argChoices ?? valuesNamed(argument.name()),
    })),
  };
  return [own, ...command.commands.flatMap((child) => syntaxOf(child, own))];
}

function flagsOf({ short, long, description, required, argChoices, flags }: Option): Flag[] {
  const values = required ? (argChoices ?? valuesNamed(flags)) : undefined;
  return [long, short].filter((name) => name !== undefined).map((name) => ({ name, description, values }));
}

/** `synod etcd` parses its flags itself. Only those that have an effect are offered. */
const etcdFlags = (): Flag[] =>
  Array.from(mappedFlags, (name) => ({
    name: `--${name}`,
    description: '',
    values: isSwitch(name) ? undefined : valuesNamed(name),
  }));

/** The last word of a placeholder, or of a flag of etcd, says whether the value is a path. */
function valuesNamed(name: string): Values {
  if (/\b(file|program)>?$/.test(name)) return 'file';
  return /\bdir(ectory)?>?$/.test(name) ? 'directory' : [];
}

export const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;
