import { expect } from 'chai';
import type { StorageReport } from '../../../src/status/report.js';
import { statusTable } from '../../../src/cli/status/table.js';
import { peerReport as peer, replicaReport as replica } from '../replica-report.js';

describe('The status table', () => {
  it('has a row for each endpoint, including unreachable ones', () => {
    const table = statusTable([
      replica(1),
      { endpoint: '127.0.0.1:7102', reachable: false, problem: 'connection refused' },
    ]);
    expect(table).to.equal(
      [
        'ID  ADDRESS         PEER ADDRESS    REACHABLE  SERVING  ENGINE  LEADER  VIEW  MIN  MAX  APPLIED  SESSIONS  DONE            CHECKPOINT  STORAGE  LAST CONTACT     VERSION  COMMIT    STATE VERSION',
        '1   127.0.0.1:7101  127.0.0.1:7201  yes        yes      paxos   -       -     42   43   42       5         1:41 2:41 3:41  -           memory   2:250ms 3:250ms  0.5.0    0123abcd  1',
        '2   127.0.0.1:7102  127.0.0.1:7202  no         -        -       -       -     -    -    -        -         -               -           -        -                -        -         -',
        '127.0.0.1:7102: connection refused',
        '',
      ].join('\n'),
    );
  });

  it('escapes what a server could use to control the terminal or to add lines', () => {
    const table = statusTable([replica(1, { engine: 'a\u001b[2Jb', trouble: 'first\nsecond\u009b' })]);
    expect(table).to.include('a\\u001b[2Jb').and.to.include('replica 1: first\\u000asecond\\u009b\n');
  });

  it('shows leader and ballot', () => {
    const leader = { id: 2, ballot: '3.2', phase: 'following', lateHeartbeats: 0, longestStallMs: 0 };
    const table = statusTable([
      replica(1, { engine: 'omnipaxos', leader }),
      replica(2, { engine: 'omnipaxos', leader: { ...leader, id: null } }),
    ]);
    const cells = table.split('\n').map((line) => line.split(/ {2,}/)[6]);
    expect(cells.slice(0, 3)).to.deep.equal(['LEADER', '2:3.2', 'unknown']);
  });

  it('shows view number and role, and names a server without an id by its address', () => {
    const view = {
      viewService: '127.0.0.1:7100',
      viewNumber: 3,
      primary: '127.0.0.1:7101',
      backup: null,
      acknowledged: true,
      role: 'uninitialized',
    };
    const changes = { engine: 'primary-backup', peers: [], view, trouble: 'some trouble' };
    const table = statusTable([replica(0, changes), replica(2, { ...changes, trouble: '' })]);
    expect(table).to.match(
      /^- +127\.0\.0\.1:7100 +127\.0\.0\.1:7200 +yes +yes +primary-backup +- +3:uninitialized +42 +43 +42 +5 +- +- +memory +- +0\.5\.0 +0123abcd +1$/m,
    );
    expect(table).to.match(/^2 +127\.0\.0\.1:7102 .* 3:uninitialized /m);
    expect(table).to.match(/^server 127\.0\.0\.1:7100: some trouble$/m);
    expect(table).not.to.contain('replica');
  });

  it('shows unknown values as -', () => {
    const unknownPeer = peer(2, { incarnation: null, doneThrough: null, lastHeardMsAgo: null });
    const table = statusTable([
      replica(1, { serving: false, max: null, applied: null, min: 0, peers: [peer(1), unknownPeer] }),
    ]);
    expect(table).to.match(
      /^1 +127\.0\.0\.1:7101 +127\.0\.0\.1:7201 +yes +no +paxos +- +- +0 +- +- +5 +1:41 2:- +- +memory +2:never +0\.5\.0 +0123abcd +1$/m,
    );
  });

  const storage: StorageReport = {
    bootCounter: 2,
    durableLsn: 99,
    logBytes: 16 * 2 ** 20,
    snapshotThrough: 1023,
    snapshotBytes: 4096,
    hasSpace: true,
  };

  it('shows snapshot slot, log size and a full disk', () => {
    const table = statusTable([
      replica(1, { storage }),
      replica(2, { storage: { ...storage, snapshotThrough: null, logBytes: 1536, hasSpace: false } }),
    ]);
    expect(table).to.match(/^1 .* 1:41 2:41 3:41 +- +1023\+16MiB +2:250ms 3:250ms +0\.5\.0 +0123abcd +1$/m);
    expect(table).to.match(
      /^2 .* 1:41 2:41 3:41 +- +-\+1\.5KiB FULL +1:250ms 3:250ms +0\.5\.0 +0123abcd +1$/m,
    );
  });

  it('shows the last agreed checkpoint with a prefix of its digest', () => {
    const agreedCheckpoint = { slot: 2048, digest: '0123456789abcdef' };
    expect(statusTable([replica(1, { agreedCheckpoint })])).to.match(/ 2048:01234567 +memory /);
  });

  it('prints why a replica is not fully available', () => {
    const trouble = 'not voting yet: waiting for replica 2';
    expect(statusTable([replica(1, { trouble }), replica(2)])).to.match(
      /^replica 1: not voting yet: waiting for replica 2$/m,
    );
    expect(statusTable([replica(1)])).not.to.match(/^replica/m);
  });

  it('prints rejected messages with their causes', () => {
    const table = statusTable([
      replica(1, {
        peers: [peer(1), peer(2, { refusal: 'replica 2 has come back' })],
        refusals: { ...replica(1).refusals, changedIncarnation: 7 },
      }),
    ]);
    expect(table).to.match(/^replica 1 rejected messages: changedIncarnation 7$/m);
    expect(table).to.match(/^replica 1 and replica 2: replica 2 has come back$/m);
  });
});
