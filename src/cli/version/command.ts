import { buildInfo } from '../../bootstrap/build-info.js';
import type { ExitCode } from '../errors.js';
import { alignColumns } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';

export function versionCommand(flags: { readonly json?: boolean }, terminal: Terminal): ExitCode {
  const nodeVersion = process.versions.node;
  const lines = alignColumns([
    ['version', buildInfo.version],
    ['commit', buildInfo.commit],
    ['state version', `up to ${buildInfo.maxStateVersion}`],
    ['Node.js', nodeVersion],
  ]);
  return printResult(terminal, flags, { ...buildInfo, nodeVersion }, `${lines.join('\n')}\n`);
}
