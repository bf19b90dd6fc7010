import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { waitingReplyBytes, queueLimitBytes } from '../../src/grpc-server/send-queue.js';
import { callBytes } from '../../src/grpc-server/stream.js';
import { maxOverrun } from '../../src/replica/snapshots/compactor.js';
import { receiveLimitBytes, responseLimitBytes } from '../../src/rpc/channel.js';
import { ampleMemory, MemoryPlan } from '../../src/runtime/memory-plan.js';
import { authLimitBytes } from '../../src/state/auth/auth.js';
import {
  highestRequestLimits,
  keptRequestLimits,
  recordedRepliesLimitBytes,
} from '../../src/state/limits.js';

const mebibyte = 2 ** 20;

describe('the memory plan', () => {
  it('fits into every container from 1 GiB on with the default heap, and keeps the limit of a request', () => {
    for (let memoryBytes = 1024 * mebibyte; memoryBytes <= 2 ** 36; memoryBytes += 64 * mebibyte) {
      const plan = new MemoryPlan(memoryBytes / 2, memoryBytes);
      expect(plan.usualPeakBytes).to.be.at.most(memoryBytes);
      expect(plan.bytesFor('largeRequests')).to.equal(memoryBytes / 8);
      expect(plan.bytesFor('incompleteRequests')).to.be.at.least(2 * receiveLimitBytes);
      expect(1.4 * plan.bytesFor('requestIds'), 'the request ids of one user').to.be.above(
        0.75 * keptRequestLimits.bytes,
      );
    }
  });

  it('fits into every smaller container from 512 MiB on, with room for the largest request and for a reading client', () => {
    for (let memoryBytes = 512 * mebibyte; memoryBytes < 1024 * mebibyte; memoryBytes += 8 * mebibyte) {
      const plan = new MemoryPlan(memoryBytes / 2, memoryBytes);
      expect(plan.usualPeakBytes).to.be.at.most(memoryBytes);
      expect(plan.bytesFor('largeRequests')).to.equal(memoryBytes / 8);
      expect(plan.bytesFor('incompleteRequests')).to.be.above(receiveLimitBytes);
      expect(plan.bytesFor('longRequests')).to.be.above(highestRequestLimits.bytes);
      const deferredBytes = (plan.bytesFor('openCalls') / callBytes) * waitingReplyBytes;
      expect(plan.bytesFor('unreadResponses')).to.be.above(deferredBytes + queueLimitBytes);
    }
  });

  it('has the peaks that the reference states', () => {
    const page = readFileSync('docs/reference/resources.md', 'utf8');
    const shown = (bytes: number) => `${Math.round(bytes / mebibyte).toLocaleString('en')} MiB`;
    for (const [heap, memory] of [
      [256, 512],
      [512, 1024],
      [512, 2048],
      [4096, 8192],
    ] as const) {
      const { usualPeakBytes, peakBytes } = new MemoryPlan(heap * mebibyte, memory * mebibyte);
      const row = [heap * mebibyte, memory * mebibyte, usualPeakBytes, peakBytes].map(shown).join(' | ');
      expect(page.includes(`| ${row} |`), row).to.equal(true);
    }
  });

  it('counts the limits that it does not set', () => {
    const { ofSessions, ofRequestIds } = recordedRepliesLimitBytes;
    expect(ampleMemory.bytesFor('records')).to.equal(ofSessions + ofRequestIds + authLimitBytes);
    expect(maxOverrun, 'how often the log counts').to.equal(4);
  });

  it('has room for the largest single request with any heap', () => {
    for (const heap of [64, 96, 128, 256, 300, 1024, 4096]) {
      const plan = new MemoryPlan(heap * mebibyte);
      expect(plan.bytesFor('largeRequests')).to.equal((heap * mebibyte) / 4);
      expect(plan.bytesFor('longSpreadLists')).to.equal((heap * mebibyte) / 4);
      expect(plan.bytesFor('incompleteRequests')).to.be.at.least(2 * receiveLimitBytes);
      expect(plan.bytesFor('unreadResponses')).to.be.above(responseLimitBytes + queueLimitBytes);
    }
  });

  it('has room in a small heap for a deferred response to each open call', () => {
    const plan = new MemoryPlan(256 * mebibyte);
    const deferredBytes = (plan.bytesFor('openCalls') / callBytes) * waitingReplyBytes;
    expect(plan.bytesFor('unreadResponses')).to.be.above(deferredBytes + queueLimitBytes);
  });

  it('restricts no pool with the default heap of a large machine', () => {
    const plan = new MemoryPlan(4096 * mebibyte);
    const sizes = {
      state: 32,
      diskQueue: 64,
      peerServer: 256,
      openCalls: 256,
      incompleteRequests: 256,
      unreadResponses: 256,
      gatewayRequests: 128,
      gatewayResponses: 128,
      waitingRequests: 64,
      waitingRenewals: 16,
      leaderlessRequests: 64,
      longRequests: 455,
      pages: 256,
      pageCounts: 16,
      watchedChanges: 256,
      backups: 64,
      groupCalls: 74,
      relayedResponses: 32,
      shortSpreadLists: 16,
      spreadEvents: 32,
      unfetchedReads: 16,
      unfetchedWrites: 128,
    };
    for (const [name, size] of Object.entries(sizes))
      expect(Math.floor(plan.bytesFor(name as keyof typeof sizes) / mebibyte), name).to.equal(size);
  });
});
