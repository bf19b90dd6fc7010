import { expect } from 'chai';
import { Clerk } from '../../../src/client/clerk.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { Monitoring } from '../../../src/server/monitoring/monitoring.js';
import { exportingProvider } from '../../../src/server/monitoring/trace-export.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from '../../system/processes/command.js';
import { startOtlpReceiver } from './otlp-receiver.js';

describe('the variables of OpenTelemetry', () => {
  let receiver: Awaited<ReturnType<typeof startOtlpReceiver>>;
  beforeEach(async () => {
    receiver = await startOtlpReceiver();
  });
  afterEach(async () => {
    await killCommands();
    receiver.close();
  });

  const traceparents = {
    sampled: `00-${'a'.repeat(32)}-${'1'.repeat(16)}-01`,
    unsampled: `00-${'b'.repeat(32)}-${'1'.repeat(16)}-00`,
    root: undefined,
  };

  /** Returns the kinds of calls that are traced, followed by the events of warnings. */
  async function traced(variables: Readonly<Record<string, string>>, ratio?: number): Promise<string[]> {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (event: string) => void warnings.push(event) };
    const tracing = { endpoint: receiver.endpoint, ...(ratio !== undefined && { ratio }) };
    const monitoring = new Monitoring({ tracing, logger });
    Object.assign(process.env, variables);
    try {
      const started = await monitoring.startTracing('replica');
      const observer = monitoring.observerFor('/service/Method', 'single');
      const kinds = Object.entries(traceparents).filter(([, traceparent]) => {
        const metadata = {
          get: (key: string) => (key === 'traceparent' ? traceparent : undefined),
          getBinary: () => undefined,
        };
        const call = { path: '/service/Method', metadata } as never;
        observer.onStart(call);
        return started?.interceptFor(call) !== undefined;
      });
      return [...kinds.map(([kind]) => kind), ...warnings];
    } finally {
      for (const name of Object.keys(variables)) Reflect.deleteProperty(process.env, name);
      await monitoring.close();
    }
  }

  it('turn traces off', async () => {
    expect(await traced({ OTEL_SDK_DISABLED: 'TRUE' }, 1)).to.deep.equal([]);
    expect(await traced({ OTEL_TRACES_EXPORTER: 'none' }, 1)).to.deep.equal([]);
    expect(await traced({ OTEL_SDK_DISABLED: 'false' }, 1)).to.deep.equal(['sampled', 'root']);
  });

  it('set headers, the service name and resource attributes', async () => {
    const variables = {
      OTEL_EXPORTER_OTLP_HEADERS: 'x-tenant=shop',
      OTEL_SERVICE_NAME: 'orders',
      OTEL_RESOURCE_ATTRIBUTES: 'service.name=overridden,zone=north',
    };
    Object.assign(process.env, variables);
    try {
      const provider = exportingProvider(receiver.endpoint, 'replica', silentLogger);
      provider.getTracer('test').startSpan('call').end();
      await provider.shutdown();
    } finally {
      for (const name of Object.keys(variables)) Reflect.deleteProperty(process.env, name);
    }
    expect(receiver.exports).to.have.length(1);
    expect(receiver.exports[0]!.headers).to.include({ 'x-tenant': 'shop' });
    expect(receiver.exports[0]!.attributes).to.include({ 'service.name': 'orders', zone: 'north' });
  });

  for (const [sampler, argument, expected] of [
    ['always_on', '', ['sampled', 'unsampled', 'root']],
    ['always_off', '1', []],
    ['traceidratio', '0', []],
    ['traceidratio', '', ['sampled', 'unsampled', 'root']],
    ['parentbased_always_on', '0', ['sampled', 'root']],
    ['parentbased_always_off', '', ['sampled']],
    ['ParentBased_TraceIdRatio', '1', ['sampled', 'root']],
    ['parentbased_traceidratio', '0', ['sampled']],
    ['parentbased_traceidratio', 'half', ['sampled', 'root', 'trace-variable-ignored']],
  ] as const) {
    it(`select the sampler ${sampler} with the argument "${argument}"`, async () => {
      const variables = { OTEL_TRACES_SAMPLER: sampler, OTEL_TRACES_SAMPLER_ARG: argument };
      expect(await traced(variables)).to.deep.equal(expected);
    });
  }

  it('cause a warning for an unknown sampler, and yield to an explicit ratio', async () => {
    expect(await traced({ OTEL_TRACES_SAMPLER: 'xray' })).to.include.members([
      'sampled',
      'trace-variable-ignored',
    ]);
    expect(await traced({ OTEL_TRACES_SAMPLER: 'always_on' }, 0)).to.deep.equal(['sampled']);
  });

  for (const [sampler, ratio, traceparent] of [
    ['always_on', {}, traceparents.unsampled],
    ['always_off', { SYNOD_TRACE_RATIO: '0' }, traceparents.sampled],
  ] as const) {
    it(`apply to synod serve unless it has a ratio: ${sampler}`, async () => {
      const [listen = '', peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
      const replica = new RunningCommand(
        ['serve', '--id', '1', '--peers', `1=${peer}`, '--listen', listen, '--in-memory'],
        { SYNOD_TRACE_ENDPOINT: receiver.endpoint, OTEL_TRACES_SAMPLER: sampler, ...ratio },
      );
      await replica.printed('stdout', /\n/);
      const clerk = new Clerk({
        endpoints: [listen],
        timeoutMs: hangLimitMs,
        traceparent: () => traceparent,
      });
      await clerk.delete('key').finally(() => clerk.close());
      const { traceId } = await until('a span', hangLimitMs, () => receiver.spans[0]);
      expect(traceparent).to.include(traceId);
    });
  }
});
