// Replaces the given compiled program by a bundle with its bytecode, because Node.js needs most of a start to load and compile 800 modules.
// With --chunks, the client commands also get a small bundle of their own, of which each reads only the chunks that it needs.
import { readFileSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, relative, resolve } from 'node:path';
import { build, transform } from 'esbuild';
import { chunkFolderOf, trialPathOf, writeCodeCache } from '../build/src/nodejs/code-cache.js';
import { clientCommands, clientsOnly } from './bundle-commands.js';
import { licensesOf, manifestOf } from './bundle-licenses.js';

const entry = process.argv[2];
const hasChunks = process.argv.includes('--chunks');
const outdir = dirname(entry);
const outfile = entry.replace(/\.js$/, '.bundle.cjs');
const chunkFolder = chunkFolderOf(outfile);
const firstChunk = `${basename(entry, '.js')}.cjs`;
/** The libraries that every start of a replica loads. */
const bundled = ['@bufbuild/protobuf', '@grpc/grpc-js', 'commander', 'crc-32', 'pino', 'sorted-btree', 'zod'];
const { dependencies } = await manifestOf('.');

/**
 * Gives a module a scope of its own, in which its declarations and imports are constants. esbuild would turn them into variables of one
 * scope, which optimized code must load and check at each use. That costs about a tenth of the CPU time of a put. Copying an import is safe,
 * because none is circular or assigned again.
 */
function withConstants(text) {
  const imports = [];
  const imported = [];
  const exported = [];
  const body = text
    .replace(/^import (?:\{(.*)\})?.*;$/gm, (line, list = '') => {
      imports.push(line);
      imported.push(...(list.match(/\w+(?=\s*(,|$))/g) ?? []));
      return '';
    })
    .replace(
      /^export \{((?: \w+,?)*) ?\};$|^export (?=(?:const|class|(?:async )?function\*?) (\w+))/gm,
      (_, list, name) => {
        exported.push(...((list ?? name).match(/\w+/g) ?? []));
        return '';
      },
    );
  // The other forms of export are rare, and not on the path of a request.
  if (/^export /m.test(body)) return text;
  return `${imports.join('\n')}
const [${exported.map((name) => `$${name}`)}] = ((${imported}) => {${body}
return [${exported}]; })(${imported});
export { ${exported.map((name) => `$${name} as ${name}`)} };`;
}

/** Modules find their workers and other files relative to their own location. */
const modules = (rewrite) => ({
  name: 'modules',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.js$/, namespace: 'file' }, ({ path }) => {
      const url = `new URL(${JSON.stringify(relative(outdir, path))}, bundleUrl).href`;
      // esbuild asks for hundreds of modules at once, which can exceed the limit of descriptors.
      const text = readFileSync(path, 'utf8').replace(/^#!.*/, '').replaceAll('import.meta.url', url);
      return { contents: path.startsWith(resolve('build/src')) ? rewrite(text) : text };
    }),
});

/** Translations are half of zod, and a start would parse them all. */
const englishOnly = {
  name: 'english-only',
  setup: ({ onLoad }) =>
    onLoad({ filter: /zod.v4.locales.index\.js$/ }, () => ({
      contents: "export { default as en } from './en.js';",
    })),
};

/** commander imports this slow module for subcommands that are programs of their own, and Synod has none. */
const withoutSubprograms = {
  name: 'without-subprograms',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: /^node:child_process$/ }, ({ path, importer }) =>
      importer.includes('/node_modules/commander/') ? { path, namespace: 'unused' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'unused' }, () => ({ contents: 'export default {};' }));
  },
};

const common = {
  entryPoints: [entry],
  bundle: true,
  platform: 'node',
  // grpc-js loads proto-loader only for services that Synod does not offer.
  external: [...Object.keys(dependencies).filter((name) => !bundled.includes(name)), '@grpc/proto-loader'],
  write: false,
};
const plugins = [englishOnly, withoutSubprograms];
/** Only a script has a code cache. A module that is imported dynamically is still evaluated at its first use. */
const asScript = { format: 'cjs', supported: { 'dynamic-import': false } };

async function writeScript(path, code) {
  // These globals are accessors, which V8 would call at each use.
  const script = `(function (require, module, bundleUrl) { 'use strict'; const { Buffer, performance, process } = globalThis;\n${code}})\n`;
  // esbuild leaves other characters in comments and regular expressions. One of them would double the memory of the source.
  const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  await writeFile(path, script.replace(/[\x80-\uffff]/g, escaped));
}

/** esbuild splits only ES modules, so each chunk is converted afterwards. */
async function writeChunk({ path, text }) {
  // The conversion would call two getters at each use of a name from another chunk. Copies are safe here too.
  const withCopies = text.replace(
    /^import \{([^}]*)\} from ("\.[^"]+");$/gm,
    (_, list, from) => `const {${list.replaceAll(' as ', ': ')}} = require(${from});`,
  );
  // This name gives a default import the meaning that it has in Node.js.
  const { code } = await transform(withCopies, {
    ...asScript,
    sourcefile: 'chunk.mjs',
    minifyWhitespace: true,
  });
  await writeScript(path, code);
}

async function writeWhole() {
  const options = { ...asScript, outfile, metafile: true, plugins: [...plugins, modules(withConstants)] };
  // V8 keeps the source in memory. Short lines keep the location of an internal error useful.
  const { metafile, outputFiles } = await build({
    ...common,
    ...options,
    minifyWhitespace: true,
    lineLimit: 200,
  });
  await writeScript(outfile, outputFiles[0].text);
  await writeFile(`${outdir}/LICENSES.txt`, await licensesOf(metafile));
}

async function writeChunks() {
  const { outputFiles } = await build({
    ...common,
    outdir: chunkFolder,
    outExtension: { '.js': '.cjs' },
    splitting: true,
    format: 'esm',
    // `withConstants` would keep the unused declarations, which cost a short command more than it gains.
    plugins: [clientsOnly, ...plugins, modules((text) => text)],
  });
  await mkdir(chunkFolder);
  await Promise.all(outputFiles.map(writeChunk));
}

/** Both trials end at a socket that cannot exist, so a build needs no network and leaves no data. */
async function writeTrials() {
  const nowhere = 'unix:/dev/null/no-socket';
  const client = ['get', 'key', '--endpoints', nowhere, '--timeout', '100ms', '--json'];
  const server = [
    'serve',
    '--id',
    '1',
    '--peers',
    `1=${nowhere}-for-peers`,
    '--listen',
    nowhere,
    '--in-memory',
  ];
  await writeFile(trialPathOf(`${chunkFolder}/${firstChunk}`), client.join('\n'));
  await writeFile(trialPathOf(outfile), server.join('\n'));
}

await rm(chunkFolder, { recursive: true, force: true });
await Promise.all([writeWhole(), hasChunks && writeChunks()]);
if (hasChunks) await writeTrials();
writeCodeCache(resolve(outfile));

/** A server runs faster from one script, and must not need further files after its installation was replaced. */
const choiceOf = (commands) => `
const [, program, command, ...rest] = process.argv;
// A command that waits for a lock can share its output with the job of the holder.
if (command === 'lock' || command === 'elect') keepOutputBlocking();
const isClient = ${JSON.stringify(commands)}.includes(command);
const readsPast = command === 'get' && rest.some((word) => /^--(at|rev)(=|$)/.test(word));
const needsServer = /\\/etcd(utl)?$/.test(program) || readsPast || (command === 'member' && rest.includes('salvage'));
const firstChunk = isClient && !needsServer ? '${firstChunk}' : undefined;
// grpc-js formats the stack of each failed call, and a command prints only the top frame.
if (firstChunk !== undefined) Error.stackTraceLimit = 1;`;
const launcher = `#!/usr/bin/env node
import { keepOutputBlocking } from './build/src/nodejs/blocking-output.js';
import { runBundle } from './build/src/nodejs/code-cache.js';

${hasChunks ? choiceOf(await clientCommands()) : 'const firstChunk = undefined;'}
await runBundle(new URL('${basename(outfile)}', import.meta.url), firstChunk)?.completion;
`;
// Each further module would add about 2 ms to a start.
await build({ stdin: { contents: launcher, resolveDir: '.' }, bundle: true, format: 'esm', outfile: entry });
