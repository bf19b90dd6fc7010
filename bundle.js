// Replaces the given compiled program by a bundle, because Node.js needs most of a start to load 800 modules one by one.
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, relative } from 'node:path';
import { build } from 'esbuild';

const entry = process.argv[2];
const outdir = dirname(entry);
/** The libraries that every start of a replica loads. */
const bundled = ['@bufbuild/protobuf', '@grpc/grpc-js', 'commander', 'crc-32', 'pino', 'sorted-btree', 'zod'];
const manifestOf = async (folder) => JSON.parse(await readFile(`${folder}/package.json`, 'utf8'));
const { dependencies } = await manifestOf('.');

/** Modules find their workers and other files relative to their own location. */
const originalUrls = {
  name: 'original-urls',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.js$/ }, async ({ path }) => {
      const url = `new URL(${JSON.stringify(relative(outdir, path))}, import.meta.url).href`;
      return { contents: (await readFile(path, 'utf8')).replaceAll('import.meta.url', url) };
    }),
};

/** Translations are half of zod, and a start would parse them all. */
const englishOnly = {
  name: 'english-only',
  setup: ({ onLoad }) =>
    onLoad({ filter: /zod.v4.locales.index\.js$/ }, () => ({
      contents: "export { default as en } from './en.js';",
    })),
};

const { metafile } = await build({
  entryPoints: [entry],
  outdir,
  allowOverwrite: true,
  bundle: true,
  splitting: true,
  chunkNames: 'bundle-[hash]',
  format: 'esm',
  platform: 'node',
  // grpc-js loads proto-loader only for services that Synod does not offer.
  external: [...Object.keys(dependencies).filter((name) => !bundled.includes(name)), '@grpc/proto-loader'],
  // The CommonJS libraries load the modules of Node.js with it.
  banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
  metafile: true,
  sourcemap: true,
  sourcesContent: false,
  plugins: [englishOnly, originalUrls],
});

const inputs = Object.keys(metafile.inputs);

/** A package without a license file has its notices at the start of its modules. */
async function noticeOf(folder) {
  const { name, version, license } = await manifestOf(folder);
  const file = (await readdir(folder)).find((entry) => /^licen[cs]e/i.test(entry));
  const paths =
    file === undefined ? inputs.filter((path) => path.startsWith(`${folder}/`)) : [`${folder}/${file}`];
  const texts = await Promise.all(paths.map((path) => readFile(path, 'utf8')));
  const notices = file === undefined ? texts.map((text) => /^(\/\/.*\n)*/.exec(text)[0]) : texts;
  return [`==> ${name} ${version}, ${license} <==`, ...new Set(notices)].join('\n');
}

const folders = new Set(inputs.flatMap((path) => /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
await writeFile(`${outdir}/LICENSES.txt`, (await Promise.all([...folders].map(noticeOf))).join('\n'));
