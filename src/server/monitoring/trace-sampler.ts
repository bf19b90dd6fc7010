import type { Logger } from '../../runtime/logger.js';
import { defaultTraceRatio } from '../../bootstrap/defaults.js';

/** Which calls are traced. */
export interface Sampling {
  /** Whether the flag in a `traceparent` decides. Otherwise the ratio applies to such calls too. */
  readonly followsParent: boolean;
  readonly ratio: number;
}

/** OpenTelemetry ignores the case of values, and treats an empty variable as absent. */
const variable = (name: string): string => process.env[name]?.trim().toLowerCase() ?? '';

/**
 * Applies the variables of OpenTelemetry. Returns undefined if they turn traces off.
 * @param ratio takes precedence over `OTEL_TRACES_SAMPLER`
 */
export function samplingOf(ratio: number | undefined, logger: Logger): Sampling | undefined {
  if (variable('OTEL_SDK_DISABLED') === 'true' || variable('OTEL_TRACES_EXPORTER') === 'none')
    return undefined;
  const own = { followsParent: true, ratio: ratio ?? defaultTraceRatio };
  const sampler = variable('OTEL_TRACES_SAMPLER');
  if (ratio !== undefined || sampler === '') return own;
  const followsParent = sampler.startsWith('parentbased_');
  switch (sampler.replace(/^parentbased_/, '')) {
    case 'always_on':
      return { followsParent, ratio: 1 };
    case 'always_off':
      return { followsParent, ratio: 0 };
    case 'traceidratio':
      return { followsParent, ratio: samplerRatio(logger) };
    default:
      logger.warn('trace-variable-ignored', 'ignoring OTEL_TRACES_SAMPLER: unsupported sampler', { sampler });
      return own;
  }
}

/** The default of OpenTelemetry is 1, also for an invalid value. */
function samplerRatio(logger: Logger): number {
  const argument = variable('OTEL_TRACES_SAMPLER_ARG');
  const ratio = argument === '' ? 1 : Number(argument);
  if (ratio >= 0 && ratio <= 1) return ratio;
  logger.warn('trace-variable-ignored', 'ignoring OTEL_TRACES_SAMPLER_ARG: expected a number from 0 to 1', {
    argument,
  });
  return 1;
}
