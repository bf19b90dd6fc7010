import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { extname } from 'node:path';

export interface PageFile {
  readonly headers: Readonly<Record<string, string>>;
  readonly content: Buffer;
}

const folder = new URL('browser/', import.meta.url);

const types = new Map([
  ['.css', 'text/css; charset=utf-8'],
  ['.js', 'text/javascript'],
  ['.mjs', 'text/javascript'],
  ['.svg', 'image/svg+xml'],
  ['.woff2', 'font/woff2'],
]);

/** Allows files of the same origin and the import map, and forbids frames around the page. */
function securityPolicy(html: string): string {
  const importMap = /<script type="importmap">([^<]*)/.exec(html)?.[1] ?? '';
  const hash = createHash('sha256').update(importMap).digest('base64');
  return `default-src 'self'; script-src 'self' 'sha256-${hash}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`;
}

async function readFiles(): Promise<ReadonlyMap<string, PageFile>> {
  const html = await readFile(new URL('index.html', folder));
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-security-policy': securityPolicy(html.toString()),
  };
  const files = new Map<string, PageFile>([['/', { headers, content: html }]]);
  for (const name of await readdir(folder)) {
    const type = types.get(extname(name));
    if (type !== undefined)
      files.set(`/page/${name}`, {
        headers: { 'content-type': type },
        content: await readFile(new URL(name, folder)),
      });
  }
  return files;
}

let files: ReturnType<typeof readFiles> | undefined;

/** Reads all files at the first call. No path of a request reaches the file system. */
export async function pageFile(path: string): Promise<PageFile | undefined> {
  files ??= readFiles().catch((error: unknown) => {
    files = undefined;
    throw error;
  });
  return (await files).get(path);
}
