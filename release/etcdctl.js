// Usage: node release/etcdctl.js [FOLDER GOARCH]
// Builds etcd's own etcdctl for Linux, with its licenses. It has the version with which Synod is tested.
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { licenseFilesIn, noticeOf, run } from './tools.js';

const [folder = 'build/etcdctl', architecture = ''] = process.argv.slice(2);
const program = 'go.etcd.io/etcd/etcdctl/v3';
const env = { ...process.env, CGO_ENABLED: '0', GOOS: 'linux', GOARCH: architecture };
const go = (...words) => run('go', words, { cwd: 'test/external/interop/etcd', env });

function moduleNotice(line) {
  const [title, source] = line.split('\t');
  const files = licenseFilesIn(source);
  if (files.length === 0) throw new Error(`${title} has no license file`);
  return noticeOf(title, files);
}

go('build', '-trimpath', '-buildvcs=false', '-ldflags=-s', '-o', resolve(folder, 'etcdctl'), program);

const modules = go('list', '-deps', '-f', '{{with .Module}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}', program);
const notices = [...new Set(modules.split('\n'))].sort().map(moduleNotice);
// Distributions move Go's own license, but the vendored packages of its library have the same one.
const runtime = moduleNotice(`${go('env', 'GOVERSION')}\t${go('env', 'GOROOT')}/src/vendor`);
writeFileSync(join(folder, 'LICENSES.txt'), [runtime, ...notices].join(''));
