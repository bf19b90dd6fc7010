import { readdir, readFile } from 'node:fs/promises';

export const manifestOf = async (folder) => JSON.parse(await readFile(`${folder}/package.json`, 'utf8'));

/** A package without a license file has its notices at the start of its modules. */
async function noticeOf(folder, inputs) {
  const { name, version, license } = await manifestOf(folder);
  const file = (await readdir(folder)).find((entry) => /^licen[cs]e/i.test(entry));
  const paths =
    file === undefined ? inputs.filter((path) => path.startsWith(`${folder}/`)) : [`${folder}/${file}`];
  const texts = await Promise.all(paths.map((path) => readFile(path, 'utf8')));
  const notices = file === undefined ? texts.map((text) => /^(\/\/.*\n)*/.exec(text)[0]) : texts;
  return [`==> ${name} ${version}, ${license} <==`, ...new Set(notices)].join('\n');
}

/** Returns the license notices of the packages in a bundle. */
export async function licensesOf(metafile) {
  const inputs = Object.keys(metafile.inputs);
  const folders = new Set(inputs.flatMap((path) => /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
  return (await Promise.all([...folders].map((folder) => noticeOf(folder, inputs)))).join('\n');
}
