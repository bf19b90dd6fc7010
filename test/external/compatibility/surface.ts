import { createFileRegistry, fromBinary, ScalarType, type DescField } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import type { Command, Option } from 'commander';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describeDeclarations, type Declarations, type Shape } from './surface-declarations.js';

/** Has a folder for each release whose programs must work, named by its commit. */
export const releasesFolder = 'test/fixtures/api';

/** Parts of a surface that are lists of facts. A later version keeps them if it has each fact. */
export const factLists = ['flags', 'exports', 'protos'] as const;

/** What a version of the package offers to programs. */
export interface Surface extends Readonly<Record<(typeof factLists)[number], readonly string[]>> {
  readonly declarations: Declarations;
}

interface Manifest {
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | { readonly types: string; readonly default: string }>>;
}

const importFrom = (directory: string, path: string): Promise<unknown> =>
  import(pathToFileURL(resolve(directory, path)).href);

/** Describes the package that is built in a directory. */
export async function describeSurface(directory: string): Promise<Surface> {
  const manifest = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8')) as Manifest;
  const exports = Object.keys(manifest.bin).map((name) => `command ${name}`);
  const entryPoints = new Map<string, string>();
  for (const [path, target] of Object.entries(manifest.exports)) {
    const name = `synod${path.slice(1)}`;
    exports.push(name);
    if (typeof target === 'string') continue;
    entryPoints.set(name, resolve(directory, target.types));
    const module = (await importFrom(directory, target.default)) as object;
    exports.push(...Object.keys(module).map((key) => `${name} exports ${key}`));
  }
  const { synodProgram } = (await importFrom(directory, 'build/src/cli/program.js')) as {
    synodProgram: () => Command;
  };
  return {
    flags: factsOfCommand(synodProgram(), 'synod'),
    exports,
    protos: await factsOfProtos(directory),
    declarations: describeDeclarations(entryPoints),
  };
}

function factsOfCommand(command: Command, name: string): string[] {
  const parameters = command.registeredArguments;
  const required = parameters.filter((parameter) => parameter.required).length;
  const counts = Array.from({ length: parameters.length - required + 1 }, (_, index) => required + index);
  const mandatory = command.options.filter((option) => option.mandatory).map((option) => option.long);
  return [
    ...counts.map((count) => `${name} takes ${count} arguments`),
    ...(parameters.some(({ variadic }) => variadic) ? [`${name} takes more arguments`] : []),
    ...command.aliases().map((alias) => `${name} has the alias ${alias}`),
    `${name} requires ${mandatory.join(' ') || 'no flag'}`,
    ...command.options.flatMap((option) =>
      factsOfOption(option).map((fact) => `${name} ${option.long} ${fact}`),
    ),
    ...command.commands.flatMap((child) => factsOfCommand(child, `${name} ${child.name()}`)),
  ];
}

const factsOfOption = (option: Option): string[] => [
  option.required || option.optional ? 'takes a value' : 'is a switch',
  ...(option.short === undefined ? [] : [`is also ${option.short}`]),
  ...(option.envVar === undefined ? [] : [`is read from ${option.envVar}`]),
  ...(option.defaultValue === undefined ? [] : [`defaults to ${JSON.stringify(option.defaultValue)}`]),
  ...(option.argChoices ?? []).map((choice) => `can be ${choice}`),
];

async function factsOfProtos(directory: string): Promise<string[]> {
  const descriptors = await readFile(join(directory, 'build/descriptors.binpb'));
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
  const published = [...registry].filter(({ file }) => existsSync(join(directory, 'proto', file.proto.name)));
  return published.flatMap((described) => {
    const { typeName, file } = described;
    const facts = [`${typeName} is in ${file.proto.name}`];
    if (described.kind === 'message') facts.push(...described.fields.map(factOfField));
    if (described.kind === 'enum')
      facts.push(...described.values.map(({ name, number }) => `${typeName}.${name} = ${number}`));
    if (described.kind === 'service') {
      for (const { name, methodKind, input, output } of described.methods)
        facts.push(`${typeName}/${name} ${methodKind} ${input.name} ${output.name}`);
    }
    return facts;
  });
}

function factOfField(field: DescField): string {
  const type =
    field.message?.name ?? field.enum?.name ?? ScalarType[field.scalar ?? ScalarType.BYTES].toLowerCase();
  const key = field.fieldKind === 'map' ? ` by ${ScalarType[field.mapKey].toLowerCase()}` : '';
  const kind = field.proto.proto3Optional ? 'optional' : field.fieldKind;
  const oneof = field.oneof === undefined ? '' : ` in ${field.oneof.name}`;
  return `${field.parent.typeName}.${field.name} = ${field.number} ${kind} ${type}${key}${oneof}`;
}

const declarationsFile = 'declarations.jsonl';

export async function writeSurface(surface: Surface, folder: string): Promise<void> {
  const write = (file: string, lines: readonly string[]) =>
    writeFile(join(folder, file), `${lines.join('\n')}\n`);
  await mkdir(folder, { recursive: true });
  for (const list of factLists) await write(`${list}.txt`, surface[list]);
  await write(
    declarationsFile,
    [...surface.declarations].map((entry) => JSON.stringify(entry)),
  );
}

export async function readSurface(folder: string): Promise<Surface> {
  const read = async (file: string) => (await readFile(join(folder, file), 'utf8')).trimEnd().split('\n');
  return {
    flags: await read('flags.txt'),
    exports: await read('exports.txt'),
    protos: await read('protos.txt'),
    declarations: new Map((await read(declarationsFile)).map((line) => JSON.parse(line) as [string, Shape])),
  };
}
