import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { escapeHtml } from '../runtime/html.js';
import type { RunDiagram } from './run.js';

/** Colours, fonts and Preact are those of the live page. */
const shared = '../page/browser';
const libraries: Readonly<Record<string, string>> = {
  preact: `${shared}/preact.mjs`,
  'preact/hooks': `${shared}/hooks.mjs`,
  'preact/jsx-runtime': `${shared}/jsxRuntime.mjs`,
};

const read = (path: string): Buffer => readFileSync(new URL(path, import.meta.url));
const dataUrl = (type: string, content: Buffer): string =>
  `data:${type};base64,${content.toString('base64')}`;

/** Returns the page of a violation as one file, which needs no network and no script. */
export const violationDocument = ({
  title,
  body,
}: {
  readonly title: string;
  readonly body: string;
}): string => documentOf(title, 'violation.css', body);

/** Returns the page of a simulated run as one file, which needs no network. */
export const runDocument = (run: RunDiagram): string =>
  documentOf(
    run.command,
    'run.css',
    `<div id="page"></div>
<noscript>This page needs JavaScript. <code>synod sim --trace</code> prints a run as text.</noscript>
<script id="run" type="application/gzip">${gzipSync(JSON.stringify(run)).toString('base64')}</script>
<script type="importmap">${JSON.stringify({ imports: inlineModules('main.js') })}</script>
<script type="module">import 'main.js';</script>`,
  );

/** Returns the data URLs of a module and of all that it imports. Relative imports become bare names, because a data URL has no folder. */
function inlineModules(entry: string): Record<string, string> {
  const names = new Set([entry, ...Object.keys(libraries)]);
  const urls: Record<string, string> = {};
  for (const name of names) {
    const code = String(read(libraries[name] ?? `browser/${name}`)).replace(
      /from '\.\/([^']+)';/g,
      (_import, file: string) => {
        names.add(file);
        return `from '${file}';`;
      },
    );
    urls[name] = dataUrl('text/javascript', Buffer.from(code));
  }
  return urls;
}

function documentOf(title: string, styleFile: string, body: string): string {
  // The live page selects its theme by a script. A file follows the system.
  const base = String(read(`${shared}/base.css`))
    .replace(/:root\[data-theme='dark'\] (\{[^{}]*\})/, '@media (prefers-color-scheme: dark) { :root $1 }')
    .replace(/[\w.-]+/g, (word) =>
      word.endsWith('.woff2') ? dataUrl('font/woff2', read(`${shared}/${word}`)) : word,
    );
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title>
<style>${base}${String(read(`browser/${styleFile}`))}</style>
</head>
<body>
${body}
<template id="licenses">${escapeHtml(String(read(`${shared}/LICENSES.txt`)))}</template>
</body>
</html>
`;
}
