import { expect } from 'chai';
import { answeredCalls, h2loadArguments, latenciesMsIn, parseH2load } from '../../bench/load/h2load.js';

const output = `starting benchmark...
Main benchmark duration is over for thread #0. Stopping all clients.
Stopped all clients for thread #0

finished in 2.00s, 1056.00 req/s, 42.04KB/s
requests: 2112 total, 2176 started, 2112 done, 2110 succeeded, 2 failed, 0 errored, 0 timeout
status codes: 2112 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 84.09KB (86105) total, 11.35KB (11625) headers (space savings 96.04%), 10.31KB (10560) data
                     min         max         mean         sd        +/- sd
time for request:      105us       1.40s       842us     23.76ms    65.96%
time for connect:      106us       306us       219us        67us    62.50%
`;

describe('h2load output', () => {
  it('gives duration, calls, bytes of replies and times', () => {
    expect(parseH2load(output)).to.deep.equal({
      ...{ seconds: 2, done: 2112, failed: 2, replyBytes: 10_560, meanMs: 0.842, worstMs: 1400 },
    });
  });

  it('gives the latency of each request in its log, except for failed streams', () => {
    const log = '1798311000000000\t200\t1500\n1798311000000100\t-1\t9\n1798311000000200\t200\t250\n';
    expect(latenciesMsIn(log)).to.deep.equal([1.5, 0.25]);
  });

  it('is rejected without a result', () => {
    expect(() => parseH2load('could not connect to host')).to.throw('h2load printed no duration');
  });

  it('counts no gRPC error as an answer, although its HTTP status is 200', () => {
    const report = parseH2load(output);
    expect(answeredCalls(report, 5, 5)).to.equal(2112);
    expect(answeredCalls({ ...report, replyBytes: 5000 }, 5, 5)).to.equal(1000);
    expect(answeredCalls({ ...report, replyBytes: 0 }, 5, 5)).to.equal(0);
  });

  it('counts all answers while replies grow during the run', () => {
    const report = { ...parseH2load(output), done: 100, replyBytes: 60 * 30 + 40 * 31 };
    expect(answeredCalls(report, 30, 31)).to.equal(100);
  });
});

describe('h2load arguments', () => {
  const inFlightOf = (inFlight: number) => {
    const given = h2loadArguments({
      port: 1,
      isEncrypted: false,
      path: '/',
      bodyFile: 'f',
      logFile: 'l',
      inFlight,
      seconds: 1,
    });
    const valueOf = (flag: string) => Number(given[given.indexOf(flag) + 1]);
    return valueOf('-c') * valueOf('-m');
  };

  it('keep the requested number of calls in flight', () => {
    for (const inFlight of [1, 2, 8, 16, 64, 256, 1024, 10_240])
      expect(inFlightOf(inFlight)).to.equal(inFlight);
  });
});
