/** Decides whether this process is short of CPU time. A commit or a collection also saturates the event loop, but only briefly. */

export interface LoadSample {
  /** The share of the time that the event loop has worked. */
  readonly utilization: number;
  /** The share of one CPU that the process has used. */
  readonly cpuShare: number;
  readonly requestsPerSecond: number;
}

const saturatedUtilization = 0.5;
/** A process that uses less of one CPU only seems saturated, because it waits for other processes. */
const leastCpuShare = 0.3;
/** With fewer requests, a load is heavy only after several saturated samples in a row. */
const burstRequestsPerSecond = 600;
const sustainedSamples = 4;

let requestCount = 0;

/** The replicas of a process share its heap, so they share this count. */
export function countRequest(): void {
  requestCount += 1;
}

/** Returns a function that measures the time since its last call. */
export function loadSampler(): () => LoadSample {
  let [lastUtilization, lastCpu, lastCount] = [
    performance.eventLoopUtilization(),
    process.cpuUsage(),
    requestCount,
  ];
  return () => {
    const { active, idle, utilization } = performance.eventLoopUtilization(lastUtilization);
    const { user, system } = process.cpuUsage(lastCpu);
    const elapsedMs = active + idle;
    const requestsPerSecond = (1000 * (requestCount - lastCount)) / elapsedMs;
    [lastUtilization, lastCpu, lastCount] = [
      performance.eventLoopUtilization(),
      process.cpuUsage(),
      requestCount,
    ];
    return { utilization, cpuShare: (user + system) / 1000 / elapsedMs, requestsPerSecond };
  };
}

export class LoadClassifier {
  #saturatedSamples = 0;

  /**
   * `busy` is a saturation that may end soon.
   * @param isCollecting keeps the collection that ends a relaxed period from beginning the next one
   */
  add(
    { utilization, cpuShare, requestsPerSecond }: LoadSample,
    isCollecting = false,
  ): 'light' | 'busy' | 'heavy' {
    const isSaturated = utilization > saturatedUtilization && cpuShare > leastCpuShare;
    this.#saturatedSamples = isSaturated ? this.#saturatedSamples + 1 : 0;
    if (!isSaturated) return 'light';
    const isBurst = requestsPerSecond >= burstRequestsPerSecond && !isCollecting;
    return isBurst || this.#saturatedSamples >= sustainedSamples ? 'heavy' : 'busy';
  }
}
