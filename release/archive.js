// Writes the archive, its unpacked tree and SHA256SUMS to build/release. docs/install.md describes the tree.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { filesIn, licenseFilesIn, noticeOf, run } from './tools.js';

const jsonIn = (path) => JSON.parse(readFileSync(path, 'utf8'));

const cpu = process.arch;
/** As in the names of etcd's archives. */
const architecture = cpu === 'x64' ? 'amd64' : cpu;
const output = resolve('build/release');
const release = `synod-${jsonIn('package.json').version}`;
const name = `${release}-linux-${architecture}`;
const tree = join(output, name);
const synod = join(tree, 'lib/synod');

const copy = (source, target) => cpSync(source, join(tree, target), { recursive: true });

function addPackage() {
  const packed = join(tree, `${release}.tgz`);
  run('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', tree]);
  run('tar', ['--extract', '--no-same-owner', '--strip-components=1', '--file', packed], { cwd: synod });
  rmSync(packed);
  // A commit that changes no source does not cause a new build.
  writeFileSync(join(synod, 'build/commit'), `${run('sh', ['release/commit.sh'])}\n`);
}

function addDependencies() {
  copy('package-lock.json', 'lib/synod/package-lock.json');
  run('npm', ['ci', '--omit=dev', '--ignore-scripts', '--no-bin-links', '--no-audit'], { cwd: synod });
  // The native addons are optional packages, and npm succeeds even if it could not download them.
  for (const [path, entry] of Object.entries(jsonIn('package-lock.json').packages)) {
    const isNeeded = !entry.dev && entry.os?.includes('linux') && entry.cpu?.includes(cpu);
    if (isNeeded && !entry.libc?.includes('musl') && !existsSync(join(synod, path)))
      throw new Error(`npm did not install ${path}`);
  }
}

/** Removes source maps, TypeScript, and the addons for other systems or versions of Node.js. */
function removeUnusedFiles() {
  const unused = new RegExp(`\\.(map|[cm]?ts)$|(musl|\\.abi\\d|/prebuilds/(?!linux-${cpu}/)).*\\.node$`);
  for (const path of filesIn(synod)) if (unused.test(relative(synod, path))) rmSync(path);
  // The top of the archive has the manual. The links of these copies would lead nowhere.
  for (const page of ['README.md', 'CHANGELOG.md', 'examples/README.md']) rmSync(join(synod, page));
  run('find', [synod, '-type', 'd', '-empty', '-delete']);
}

/** The bytecode in the package fits only the Node.js that has built it. */
function replaceCodeCache() {
  // The cache records this path, so it is relative.
  const bundle = 'build/src/cli/main.bundle.cjs';
  const script = 'require("./build/src/nodejs/code-cache.js").writeCodeCache(process.argv[1])';
  run(join(tree, 'lib/node/bin/node'), ['--eval', script, bundle], { cwd: synod, env: {} });
}

function addCommands() {
  const launcher = readFileSync('release/launcher.sh', 'utf8');
  for (const [file, subcommand] of Object.entries({ synod: '', etcd: 'etcd', etcdutl: 'etcdutl' }))
    writeFileSync(join(tree, file), launcher.replace(/^subcommand=$/m, `$&${subcommand}`), { mode: 0o755 });
  copy('build/etcdctl/etcdctl', 'etcdctl');
}

function dependencyNotice(path) {
  const folder = join(synod, path);
  const manifest = jsonIn(join(folder, 'package.json'));
  const title = `${manifest.name} ${manifest.version}, ${manifest.license ?? 'see below'}`;
  return noticeOf(title, licenseFilesIn(folder));
}

function addLicenses() {
  const installed = Object.keys(jsonIn(join(synod, 'node_modules/.package-lock.json')).packages);
  writeFileSync(join(tree, 'licenses/npm-packages.txt'), installed.map(dependencyNotice).join(''));
  renameSync(join(tree, 'lib/node/LICENSES.txt'), join(tree, 'licenses/node.txt'));
  copy('build/etcdctl/LICENSES.txt', 'licenses/etcdctl.txt');
  copy('build/src/cli/LICENSES.txt', 'licenses/bundle.txt');
  copy('build/src/page/browser/LICENSES.txt', 'licenses/web-page.txt');
  copy('release/licenses/README.txt', 'licenses/README.txt');
}

/** The manual also links to source files, which the archive lacks. */
function removeDeadLinks() {
  const pages = ['docs', 'deploy'].flatMap((folder) =>
    readdirSync(join(tree, folder), { recursive: true }).map((path) => join(folder, path)),
  );
  for (const page of ['README.md', 'CHANGELOG.md', ...pages].filter((path) => path.endsWith('.md'))) {
    const path = join(tree, page);
    const keepIfAlive = (link, text, target) => (existsSync(join(dirname(path), target)) ? link : text);
    writeFileSync(
      path,
      readFileSync(path, 'utf8').replaceAll(/\[([^\][]+)\]\(([^#():]+)(?:#[^()]*)?\)/g, keepIfAlive),
    );
  }
}

function pack() {
  // When root unpacks an archive, tar restores its owners and modes.
  run('chmod', ['-R', 'u=rwX,go=rX,a-s', tree]);
  const flags = ['--create', '--gzip', '--sort=name', '--owner=0', '--group=0', '--numeric-owner'];
  run('tar', [...flags, '--file', `${name}.part`, name], { cwd: output });
  renameSync(`${tree}.part`, `${tree}.tar.gz`);
  writeFileSync(join(output, 'SHA256SUMS'), `${run('sha256sum', [`${name}.tar.gz`], { cwd: output })}\n`);
}

rmSync(output, { recursive: true, force: true });
for (const folder of [synod, join(tree, 'licenses')]) mkdirSync(folder, { recursive: true });
for (const path of ['README.md', 'CHANGELOG.md', 'LICENSE', 'deploy', 'docs']) copy(path, path);
copy('build/node', 'lib/node');
addPackage();
addDependencies();
removeUnusedFiles();
replaceCodeCache();
addCommands();
addLicenses();
removeDeadLinks();
pack();
console.log(relative('.', `${tree}.tar.gz`));
