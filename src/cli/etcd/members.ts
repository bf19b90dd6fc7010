import { formatAddress, parseAddress, splitEndpoint } from '../../rpc/address.js';
import {
  addressOfUrl,
  sortedUrls,
  urlLimit,
  urlWith,
  type MemberOption,
  type PeerUrlSettings,
} from '../../bootstrap/members.js';
import { wrongUsage } from '../errors.js';
import type { Settings } from './settings.js';

export interface Url {
  readonly text: string;
  readonly address: string;
  readonly hasTls: boolean;
}

/** @throws RangeError */
export function parseUrl(text: string): Url {
  const { scheme, address } = splitEndpoint(text);
  if (scheme === undefined) throw new RangeError('Expected URLs such as http://10.0.0.1:2379');
  return { text, address: formatAddress(parseAddress(address)), hasTls: scheme.endsWith('s') };
}

/** In etcd's settings, the case of the scheme does not matter, and a user, a query and a fragment have no effect. @throws RangeError */
function parseListedUrl(written: string): Url {
  const text = written.trim().replace(/^[a-z]+:/i, (scheme) => scheme.toLowerCase());
  if (text.startsWith('unix')) return { ...parseUrl(text.replace(/^(unixs?):(?!\/\/)/, '$1://')), text };
  const [withoutQuery = ''] = text.split(/[?#]/, 1);
  const plain = withoutQuery.replace(/^([a-z]+:\/\/)[^/]*@/, '$1').replace(/:0+([1-9]\d{0,4}|0)$/, ':$1');
  // The zone of an address of IPv6 is escaped.
  return { ...parseUrl(plain.replace('%25', '%')), text: plain };
}

/** Two spellings of one URL count once. @throws CommandFailure */
export const urlListOf = (settings: Settings, name: string): Url[] | undefined =>
  settings
    .list(name, parseListedUrl)
    ?.filter(
      (url, index, all) =>
        index === all.findIndex(({ address, hasTls }) => address === url.address && hasTls === url.hasTls),
    );

export const defaultUrls = {
  clients: parseUrl('http://localhost:2379'),
  peers: parseUrl('http://localhost:2380'),
};

export const nameOf = (settings: Settings): string => settings.text('name') ?? 'default';
/** The items of --initial-cluster are trimmed, so a name loses its leading spaces there. */
export const listedNameOf = (settings: Settings): string => nameOf(settings).trimStart();
export const dataDirectoryOf = (settings: Settings): string =>
  settings.text('data-dir') ?? `${nameOf(settings)}.etcd`;
export const clusterTokenOf = (settings: Settings): string =>
  settings.text('initial-cluster-token') ?? 'etcd-cluster';

type NamedUrl = Url & { readonly name: string };
export type NamedMember = MemberOption & NamedUrl & { readonly urls: readonly string[] };

const urlsOf = (urls: readonly Url[]): string[] =>
  sortedUrls(urls.map(({ address, hasTls }) => urlWith(hasTls ? 'https' : 'http', address)));

function parseEntry(text: string): NamedUrl {
  const [, name, url] = /^([^=]*)=(.+)$/s.exec(text) ?? [];
  if (name === undefined || url === undefined) throw new RangeError('Expected NAME=URL,NAME=URL,…');
  return { name, ...parseListedUrl(url) };
}

const advertised = (settings: Settings): Url[] | undefined =>
  urlListOf(settings, 'initial-advertise-peer-urls');

/** Ids follow from the sorted names. The address of a member with several URLs is the first in sorted order. @throws CommandFailure */
export function initialMembers(settings: Settings): NamedMember[] {
  const alone = (advertised(settings) ?? [defaultUrls.peers]).map((url) => ({
    name: listedNameOf(settings),
    ...url,
  }));
  const sortKey = ({ name, address }: NamedUrl): string => `${name}\0${address}`;
  const entries = settings.list('initial-cluster', parseEntry) ?? alone;
  return entries
    .sort((one, other) => (sortKey(one) < sortKey(other) ? -1 : 1))
    .filter(({ name }, index, all) => all[index - 1]?.name !== name)
    .map((entry, index) => ({
      ...entry,
      id: index + 1,
      urls: urlsOf(entries.filter(({ name }) => name === entry.name)),
    }));
}

/** The address in --initial-advertise-peer-urls that other members use; undefined without the flag. */
export const advertisedAddress = (settings: Settings): string | undefined =>
  advertised(settings)
    ?.map(({ address }) => address)
    .sort()[0];

/** @throws CommandFailure unless --initial-cluster lists this member as it advertises itself */
export function ownMember(settings: Settings, members: readonly NamedMember[]): NamedMember {
  const own = members.find(({ name }) => name === listedNameOf(settings));
  if (own === undefined)
    throw wrongUsage(
      `--initial-cluster has no member named "${nameOf(settings)}"; set --name to one of its names`,
    );
  // etcd also accepts different host names that resolve to the same address.
  const portOf = (address: string): string | undefined => address.split(':').at(-1);
  if (advertised(settings)?.some(({ address }) => portOf(address) === portOf(own.address)) === false)
    throw wrongUsage(
      `--initial-cluster lists this member at ${own.text}, but --initial-advertise-peer-urls does not`,
    );
  return own;
}

/**
 * @param listening the URLs of --listen-peer-urls
 * @param isFirstStart whether the data directory is new. Later, --initial-cluster may be out of date, and its schemes do not count.
 * @throws CommandFailure
 */
export function peerUrlsOf(
  settings: Settings,
  listening: readonly Url[],
  isFirstStart: boolean,
): PeerUrlSettings {
  const isListed = isFirstStart || settings.text('initial-cluster') !== undefined;
  const members = isListed ? initialMembers(settings) : [];
  const given = advertised(settings);
  const own = given ? urlsOf(given) : members.find(({ name }) => name === listedNameOf(settings))?.urls;
  if ((own?.length ?? 0) > urlLimit) throw wrongUsage(`a member can have at most ${urlLimit} peer URLs`);
  const hasTls = listening.some((url) => url.hasTls);
  return {
    scheme: hasTls ? 'https' : 'http',
    hasBothSchemes: listening.some((url) => url.hasTls !== hasTls),
    own,
    listed: members.map(({ urls }) => (isFirstStart ? urls : urls.map(addressOfUrl))),
  };
}
