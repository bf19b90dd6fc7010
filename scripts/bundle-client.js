// Writes the entry points of `synod` to build/package, and the package `synod-client` to build/synod-client. The client is one CommonJS
// file in both: Jest cannot require an ES module, and a second copy for `import` would break `instanceof`.
import { copyFile, cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import * as client from '../build/src/client/index.js';
import { licensesOf, manifestOf } from './bundle-licenses.js';

const entryPoints = 'build/package';
const library = `${entryPoints}/client`;
const standalone = 'build/synod-client';
/** Applications can update this library on their own. The client uses too little of any other to install it. */
const grpc = '@grpc/grpc-js';
/** The client runs inside applications, which must not have to change their Node.js to update it. */
const oldestNode = '20.19';

async function writeCode() {
  const { metafile } = await build({
    entryPoints: ['build/src/client/index.js'],
    outfile: `${library}/index.cjs`,
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: `node${oldestNode}`,
    external: [grpc],
    metafile: true,
  });
  await writeFile(`${library}/LICENSES.txt`, await licensesOf(metafile));
}

/** Copies the declarations that the client reaches, with the file endings of CommonJS. */
async function writeDeclarations() {
  const modules = new Set(['src/client/index']);
  for (const module of modules) {
    const source = await readFile(`build/${module}.d.ts`, 'utf8');
    const text = source.replace(/(?<=(?:from |import[ (])['"])(\.[^'"]*)\.js/g, (_, path) => {
      modules.add(join(dirname(module), path));
      return `${path}.cjs`;
    });
    const [, missing] = /from '(?!\.|node:|@grpc\/grpc-js')(.*)';/.exec(text) ?? [];
    if (missing)
      throw new Error(
        `the client's declarations reach ${missing} through ${module}; mark the member that leads there @internal`,
      );
    await mkdir(join(library, dirname(module)), { recursive: true });
    await writeFile(`${library}/${module}.d.cts`, text);
  }
  const index = `/// <reference types="node" />\nexport * from './src/client/index.cjs';\n`;
  await writeFile(`${library}/index.d.cts`, index);
}

/** Corresponds to src/index.ts. At run time, `export *` would also pass on the name `module.exports` of a CommonJS file. */
async function writeRoot() {
  const root = (names) =>
    `export ${names} from './client/index.cjs';\nexport * from '../src/server/index.js';\n`;
  await writeFile(`${entryPoints}/index.js`, root(`{ ${Object.keys(client).join(', ')} }`));
  await writeFile(`${entryPoints}/index.d.ts`, root('*'));
}

async function writeStandalone() {
  const { version, license, dependencies } = await manifestOf('.');
  const types = './index.d.cts';
  const main = './index.cjs';
  const manifest = {
    name: 'synod-client',
    version,
    description: 'A client for Synod and etcd, with failover, locks, elections and mirrors.',
    license,
    type: 'commonjs',
    engines: { node: `>=${oldestNode}` },
    main,
    types,
    exports: { '.': { types, default: main }, './package.json': './package.json' },
    dependencies: { [grpc]: dependencies[grpc] },
  };
  await cp(library, standalone, { recursive: true });
  await writeFile(`${standalone}/package.json`, `${JSON.stringify(manifest, undefined, 2)}\n`);
  await copyFile('LICENSE', `${standalone}/LICENSE`);
  // The package lacks the other pages of the manual, so links to them become text.
  const manual = await readFile('docs/reference/clerk.md', 'utf8');
  const readme = manual
    .replaceAll("'synod/client'", "'synod-client'")
    .replace(/\[([^[\]]+)\]\([^#)][^)]*\)/g, '$1');
  await writeFile(`${standalone}/README.md`, readme);
}

for (const folder of [entryPoints, standalone]) await rm(folder, { recursive: true, force: true });
await writeCode();
await writeDeclarations();
await writeRoot();
await writeStandalone();
