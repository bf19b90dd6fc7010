#!/usr/bin/env node
// Requests a path from the replica in this container, and exits with 0 if the status is 200. Unlike the HTTP probes of
// Kubernetes, it can present a client certificate. It reads the variables of the synod command, and starts much faster.
// With --alive in place of a path, it only checks that the process reacts, which needs no certificate.
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';

const { SYNOD_ENDPOINTS = '127.0.0.1:7101', SYNOD_CA, SYNOD_CERT, SYNOD_KEY } = process.env;
const [endpoint] = SYNOD_ENDPOINTS.split(',');
const [, , target = '/health'] = process.argv;
const signal = AbortSignal.timeout(4000);

const failure = (what) => (error) => {
  console.error(`${what}: ${error.message || error.code}`);
  process.exitCode = 1;
};

if (target === '--alive') {
  // The kernel also accepts connections for a process that hangs, but only the process closes them.
  const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(endpoint);
  connect({ host, port, signal }).on('error', failure(endpoint)).resume().end();
} else {
  const [ca, cert, key] = [SYNOD_CA, SYNOD_CERT, SYNOD_KEY].map((path) => path && readFileSync(path));
  const protocol = ca ? 'https' : 'http';
  const url = `${protocol}://${endpoint}${target}`;
  const { get } = await import(`node:${protocol}`);
  get(url, { ca, cert, key, allowPartialTrustChain: true, agent: false, signal }, (response) => {
    process.exitCode = response.statusCode === 200 ? 0 : 1;
    response.pipe(process.stdout);
  }).on('error', failure(url));
}
