import { testReplicatedLog } from './replicated-log.js';

testReplicatedLog('paxos');
testReplicatedLog('omnipaxos');
