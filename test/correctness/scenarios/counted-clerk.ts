import { Clerk, type CallLimits, type ClerkOptions } from '../../../src/index.js';

/** A clerk whose calls are counted. */
export class CountedClerk extends Clerk {
  /** @param onCall called at the start of every call */
  constructor(
    options: ClerkOptions,
    private readonly onCall: () => void,
  ) {
    super(options);
  }

  override get(key: string, limits?: CallLimits): Promise<string> {
    this.onCall();
    return super.get(key, limits);
  }

  override find(key: string, limits?: CallLimits): Promise<string | undefined> {
    this.onCall();
    return super.find(key, limits);
  }

  override put(key: string, value: string, limits?: CallLimits): Promise<void> {
    this.onCall();
    return super.put(key, value, limits);
  }

  override append(key: string, value: string, limits?: CallLimits): Promise<void> {
    this.onCall();
    return super.append(key, value, limits);
  }

  override putHash(key: string, value: string, limits?: CallLimits): Promise<string> {
    this.onCall();
    return super.putHash(key, value, limits);
  }
}
