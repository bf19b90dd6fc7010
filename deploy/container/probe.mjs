#!/usr/bin/env node
// Requests a path from the replica in this container, and exits with 0 if the status is 200. Unlike the HTTP probes of
// Kubernetes, it can present a client certificate. It reads the variables of the synod command, and starts much faster.
import { readFileSync } from 'node:fs';

const { SYNOD_ENDPOINTS = '127.0.0.1:7101', SYNOD_CA, SYNOD_CERT, SYNOD_KEY } = process.env;
const [ca, cert, key] = [SYNOD_CA, SYNOD_CERT, SYNOD_KEY].map((path) => path && readFileSync(path));
const protocol = ca ? 'https' : 'http';
const url = `${protocol}://${SYNOD_ENDPOINTS.split(',')[0]}${process.argv[2] ?? '/health'}`;
const { get } = await import(`node:${protocol}`);

get(url, { ca, cert, key, agent: false, signal: AbortSignal.timeout(4000) }, (response) => {
  process.exitCode = response.statusCode === 200 ? 0 : 1;
  response.pipe(process.stdout);
}).on('error', (error) => {
  console.error(`${url}: ${error.message || error.code}`);
  process.exitCode = 1;
});
