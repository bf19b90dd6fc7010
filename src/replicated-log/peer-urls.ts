/**
 * As in etcd, a member can have several peer URLs, and each says whether it needs TLS. Members can therefore turn on TLS one at a time.
 * A URL is `http://ADDRESS` or `https://ADDRESS`. An address alone, as that of a Unix socket, has the scheme of the replica that dials it.
 *
 * A replica that requires TLS from its peers must not be talked out of it. It dials without TLS only at a URL with `http` that the log
 * names, or that its command line names at its first start. Addresses from any other source have its own scheme.
 */

export type PeerScheme = 'http' | 'https';

/** One way to reach a replica. */
export interface Route {
  /** The address for the other replicas. */
  readonly address: string;
  /** Set only if it differs from the scheme of this replica. */
  readonly scheme?: PeerScheme;
}

/** What the command line says about peer URLs. A replica without these settings has one address, and dials in its own scheme only. */
export interface PeerUrlSettings {
  /** `https` if this replica has a peer listener with TLS. */
  readonly scheme: PeerScheme;
  /** Whether it has one without TLS too. */
  readonly hasBothSchemes: boolean;
  /** Undefined to keep the URLs that it has registered before. */
  readonly own: readonly string[] | undefined;
  /** The URLs of each listed member. They count until the log has some. */
  readonly listed: readonly (readonly string[])[];
}

const schemePattern = /^https?:\/\//;

export const addressOfUrl = (url: string): string => url.replace(schemePattern, '');

export function schemeOfUrl(url: string): PeerScheme | undefined {
  if (!schemePattern.test(url)) return undefined;
  return url.startsWith('https') ? 'https' : 'http';
}

/** Replaces the scheme of a URL. Those of Unix sockets have none. */
export const urlWith = (scheme: PeerScheme, url: string): string =>
  url.startsWith('unix:') ? url : `${scheme}://${addressOfUrl(url)}`;

/** The form in which lists are stored and compared. */
export const sortedUrls = (urls: readonly string[]): string[] => [...new Set(urls)].sort();

export const areSameUrls = (one: readonly string[] = [], other: readonly string[] = []): boolean =>
  one.length === other.length && one.every((url, index) => url === other[index]);

export const isSameRoute = (one: Route, other: Route): boolean =>
  one.address === other.address && one.scheme === other.scheme;

/**
 * The routes to some URLs, in the order in which they are tried. Each address is also tried in the own scheme, because all members may
 * have changed theirs at once, while no majority could store that.
 */
export function routesTo(urls: readonly string[], own: PeerScheme | undefined): Route[] {
  return urls.flatMap((url) => {
    const [address, scheme] = [addressOfUrl(url), schemeOfUrl(url)];
    if (scheme === undefined || own === undefined || scheme === own) return [{ address }];
    return own === 'https' ? [{ address }, { address, scheme }] : [{ address, scheme }, { address }];
  });
}

/** The URLs that a replica registers. Its listeners decide the scheme, because etcd lets operators leave an outdated one in the flags. */
export function ownUrls(
  { scheme, hasBothSchemes, own }: PeerUrlSettings,
  registered: readonly string[],
): string[] {
  const isKept = (url: string): boolean => hasBothSchemes && schemeOfUrl(url) !== undefined;
  return sortedUrls((own ?? registered).map((url) => (isKept(url) ? url : urlWith(scheme, url))));
}
