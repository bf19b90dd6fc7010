/** Runs `act` with another value of `process.platform`. The kernel stays the same, so this tests only which calls are made. */
export async function onPlatform<Result>(
  platform: NodeJS.Platform,
  act: () => Promise<Result>,
): Promise<Result> {
  const actual = process.platform;
  Object.defineProperty(process, 'platform', { value: platform });
  try {
    return await act();
  } finally {
    Object.defineProperty(process, 'platform', { value: actual });
  }
}
