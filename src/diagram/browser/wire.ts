import type { RunDiagram } from '../run.js';

/** Unpacks the run that `runDocument` has put into the page. */
export async function readRun(): Promise<RunDiagram> {
  const packed = atob(document.getElementById('run')?.textContent ?? '');
  const bytes = Uint8Array.from(packed, (character) => character.charCodeAt(0));
  const json = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip'));
  return (await new Response(json).json()) as RunDiagram;
}
