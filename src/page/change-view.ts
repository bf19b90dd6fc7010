import { z } from 'zod';
import { TrailServiceService as service } from '../../gen/synod/trail/v1/trail.js';
import type { MethodContext } from '../api/call/context.js';
import type { MethodTable } from '../api/table.js';
import { toCallError } from '../rpc/call-error.js';
import { fromBinaryString } from '../runtime/bytes.js';
import { printable } from '../runtime/printable.js';
import { authorText } from '../status/author.js';
import { binary } from './binary.js';
import type { ChangeView } from './protocol.js';
import { PageError, parseBody } from './site.js';

const changeQuery = z.object({ key: binary, revision: z.int().positive() });

/** Looks up one revision of a key in the audit trail. */
export async function changeView(
  table: MethodTable,
  body: unknown,
  context: MethodContext,
): Promise<ChangeView> {
  const { key, revision } = parseBody(changeQuery, body);
  if (!table.has(service.listChanges.path)) return {};
  const revisions = { fromRevision: revision, toRevision: revision };
  const request = { key: fromBinaryString(key), isPrefix: false, revisions, limit: 1 };
  const { changes } = await table.call(service.listChanges, request, context).catch((error: unknown) => {
    const { code, message } = toCallError(error);
    throw new PageError(code === 'PERMISSION_DENIED' ? 403 : 503, `The trail was not read: ${message}.`);
  });
  const [change] = changes;
  if (change === undefined) return {};
  return { timeMs: change.timeMs, ...(change.author && { by: printable(authorText(change.author)) }) };
}
