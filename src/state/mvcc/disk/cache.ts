import { memoryBytesOf } from '../chunk.js';
import type { Version } from '../version.js';

/** The newest versions of recently used keys. It forgets the older half at once, so a hit costs one lookup. */
export class VersionCache {
  #young = new Map<string, Version>();
  #old = new Map<string, Version>();
  #youngBytes = 0;

  constructor(private readonly limitBytes: number) {}

  get(key: string): Version | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  add(version: Version): void {
    if (this.#youngBytes > this.limitBytes / 2) {
      [this.#old, this.#young] = [this.#young, new Map<string, Version>()];
      this.#youngBytes = 0;
    }
    this.#young.set(version.key, version);
    this.#youngBytes += memoryBytesOf(version);
  }

  delete(key: string): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }
}
