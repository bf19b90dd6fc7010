import { readFileSync } from 'node:fs';
import { stateVersions } from '../state/versions.js';

/** Returns undefined if the file is missing, as it is in an application that bundles this package. */
function packageFile(path: string): string | undefined {
  try {
    return readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
  } catch {
    return undefined;
  }
}

function packageVersion(): string {
  const manifest: unknown = JSON.parse(packageFile('package.json') ?? '{}');
  const hasVersion = typeof manifest === 'object' && manifest !== null && 'version' in manifest;
  return hasVersion ? String(manifest.version) : 'unknown';
}

/** The version of Synod, such as `1.2.3`. */
export const version = packageVersion();

/** Identifies this software in `synod version`, the log, the status and the metrics. */
export const buildInfo = {
  version,
  commit: packageFile('build/commit')?.trim() ?? 'unknown',
  /** The highest state version that this software supports. A cluster may use a lower one. */
  maxStateVersion: stateVersions.maximum,
} as const;
