import { readFileSync } from 'node:fs';
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { expect } from 'chai';
import { permissionDenied } from '../../src/api/access/rights.js';
import { initialAdministration } from '../../src/state/administration.js';
import { Unidentified } from '../../src/api/access/unidentified.js';
import { closedToClients } from '../../src/api/call/errors.js';
import { memberErrors, refusalError as storeRefusalError } from '../../src/api/etcd/errors.js';
import { checkOneUnit, NotHere, SessionElsewhere } from '../../src/api/call/placement.js';
import {
  invalidArgument,
  logCallError,
  refusalError,
  sessionlessWriteError,
  startInFuture,
  wrongCluster,
} from '../../src/replica/requests/call-errors.js';
import { membersNotReady, membersRefused } from '../../src/replica/membership/operations.js';
import { notAcrossGroups, originNotRecorded, shardsRefused } from '../../src/replica/shards/local-group.js';
import { LogError } from '../../src/replicated-log/errors.js';
import { CallError, toCallError, type CallReason } from '../../src/rpc/call-error.js';
import { routingTrailers, toCallStatus } from '../../src/rpc/status.js';
import {
  keyLimitBytes,
  pipelineFrameLimitBytes,
  pipelineFrameLimitOperations,
  valueLimitBytes,
} from '../../src/state/limits.js';
import type { Sharding } from '../../src/state/messages/shards.js';
import { thrown } from '../support/rejection.js';
import { quoted, section, table } from './interface-page.js';

/** All reasons; the type makes the list complete. */
const reasons: Readonly<Record<CallReason, true>> = {
  BAD_REQUEST: true,
  SESSION_NEVER_ISSUED: true,
  SEQUENCE_OUTSIDE_WINDOW: true,
  SEQUENCE_REUSED: true,
  SESSION_EXPIRED: true,
  REQUEST_ID_REUSED: true,
  REQUEST_EXPIRED: true,
  RESPONSE_LOST: true,
  START_IN_FUTURE: true,
  ALREADY_ACKNOWLEDGED: true,
  VALUE_LIMIT: true,
  REQUEST_TOO_LARGE: true,
  NOT_TEXT: true,
  NOT_PROPOSED: true,
  OUTCOME_UNKNOWN: true,
  QUEUE_FULL: true,
  REPLIES_FULL: true,
  PEER_REFUSED: true,
  WRONG_RECEIVER: true,
  CHANGED_INCARNATION: true,
  DISK_FULL: true,
  QUOTA_EXCEEDED: true,
  WRONG_CLUSTER: true,
  INVALID_CREDENTIALS: true,
  ACCESS_DENIED: true,
  RIGHTS_CHANGED: true,
  KEY_NOT_FOUND: true,
  LEASE_NOT_FOUND: true,
  LEASE_EXISTS: true,
  REVISION_COMPACTED: true,
  REVISION_IN_FUTURE: true,
  NOT_AVAILABLE: true,
  MEMBERS_REFUSED: true,
  MEMBERS_NOT_READY: true,
  MEMBER_REMOVED: true,
  NOT_HERE: true,
  SEVERAL_UNITS: true,
  SEVERAL_GROUPS: true,
  SHARDS_REFUSED: true,
  UNKNOWN_ORIGIN: true,
  UNKNOWN: true,
};

const pairOf = (error: unknown): string => {
  const { code, reason } = toCallError(error);
  return `${code} ${reason}`;
};

/** Errors that clients receive. */
const clientErrors = [
  invalidArgument('BAD_REQUEST', ''),
  invalidArgument('SEQUENCE_OUTSIDE_WINDOW', ''),
  ...(
    [
      'value-limit',
      'not-text',
      'no-space',
      'never-issued',
      'expired',
      'already-acknowledged',
      'sequence-reused',
      'replies-full',
      'rights-changed',
      'postponed',
      'request-id-reused',
      'request-expired',
      'requests-full',
      'response-lost',
    ] as const
  ).map((refusal) => refusalError(refusal, '')),
  wrongCluster('a', 'b'),
  startInFuture(20_000),
  ...(
    [
      'key-not-found',
      'lease-not-found',
      'lease-exists',
      'revision-compacted',
      'revision-in-future',
      'not-available',
    ] as const
  ).map(storeRefusalError),
  memberErrors.notFound(),
  memberErrors.badTransferee(),
  memberErrors.notLearner(),
  membersRefused(''),
  membersNotReady(''),
  new Unidentified('invalid-token', ''),
  closedToClients({ ...initialAdministration, isImporting: true }),
  permissionDenied({ name: 'a' }, ''),
  sessionlessWriteError(new LogError({ kind: 'outcome-unknown', stage: 'proposed' })),
  ...(
    [
      { kind: 'not-leader', hint: undefined },
      { kind: 'refused', reason: 'queue-full', detail: '' },
      { kind: 'refused', reason: 'no-space', detail: '' },
      { kind: 'refused', reason: 'command-too-large', detail: '' },
      { kind: 'closed' },
      { kind: 'cancelled' },
      { kind: 'outcome-unknown', stage: 'proposed' },
    ] as const
  ).map((failure) => logCallError(new LogError(failure))),
  new NotHere(2),
  new SessionElsewhere(''),
  notAcrossGroups(''),
  shardsRefused(''),
  originNotRecorded(''),
  thrown(
    () => checkOneUnit({ map: { rules: [{ prefix: '', depth: 0 }] } } as Sharding, [{ key: 'a', end: 'b' }]),
    Error,
  ),
  new Error('internal'),
];

describe('docs/reference/api.md', () => {
  it('lists the services', () => {
    const descriptors = readFileSync(new URL('../../descriptors.binpb', import.meta.url));
    const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
    const actual = [...registry].filter((type) => type.kind === 'service').map(({ typeName }) => typeName);
    const documented = table('## Services', 'For', 'Services').flatMap(([, services]) => quoted(services!));
    expect(documented).to.have.members(actual);
  });

  it('lists the codes and reasons', () => {
    const documented = table('## Errors', 'Code', 'Reason', 'Meaning').map(
      ([code, reason]) => `${quoted(code!)[0]} ${quoted(reason!)[0]}`,
    );
    const betweenReplicas = ['PEER_REFUSED', 'WRONG_RECEIVER', 'CHANGED_INCARNATION', 'MEMBER_REMOVED'].map(
      (reason) => `FAILED_PRECONDITION ${reason}`,
    );
    expect(new Set(documented)).to.deep.equal(new Set([...clientErrors.map(pairOf), ...betweenReplicas]));
    expect(new Set(documented.map((pair) => pair.split(' ')[1]))).to.deep.equal(
      new Set(Object.keys(reasons)),
    );
  });

  it('lists the trailers', () => {
    const details = { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: '' } as const;
    const { metadata = [] } = toCallStatus(
      new CallError({ ...details, retryAfterMs: 1, leader: 'a:1', clusterId: 'a', heldPrefix: '/a' }),
    );
    const names = [...metadata, ...routingTrailers(undefined, 1)!].map(([name]) => name);
    const documented = table('## Metadata', 'Trailer', 'Meaning').map(([trailer]) => quoted(trailer!)[0]);
    expect(names.filter((name) => name.startsWith('synod-')).sort()).to.deep.equal(documented.sort());
    for (const name of names) expect(section('## Errors') + section('## Metadata')).to.contain(`\`${name}\``);
  });
});

describe('docs/reference/limits.md', () => {
  it('states the limits of KVService', () => {
    const text = readFileSync('docs/reference/limits.md', 'utf8');
    const mebibytes = (bytes: number): string => `${bytes / 2 ** 20} MiB`;
    expect(text).to.contain(`Key in \`KVService\` | 1 to ${keyLimitBytes.toLocaleString('en')} bytes`);
    expect(text).to.contain(`also after an Append | ${mebibytes(valueLimitBytes)}`);
    expect(text).to.contain(
      `| ${pipelineFrameLimitOperations} operations; ${mebibytes(pipelineFrameLimitBytes)} |`,
    );
  });
});
