import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { DirectoryInUse, lockDirectory, type DirectoryLock } from '../../nodejs/directory-lock.js';
import { directoryContent, openDirectory, UnusableDirectory } from '../../nodejs/directory.js';
import { fileMode } from '../../nodejs/disk.js';
import { incompleteRestore, restoreMarker } from '../../replica/directory/identity.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { describeSystemError } from '../../runtime/errors.js';
import { defaultEngine } from '../../bootstrap/defaults.js';
import { decodeText } from '../../runtime/text.js';
import { directoryRefused, storageFailure, type CommandFailure } from '../errors.js';
import { votingEngines } from '../flags.js';
import { counted, isSystemError } from '../format.js';

const configFile = 'dev.json';
const temporaryConfigFile = `${configFile}.new`;
const formatVersion = 1;

/** Certificates of `dev --tls`. */
export const certificateDirectory = (directory: string): string => join(directory, 'tls');

/** What `dev` may have left in a directory without a cluster: interrupted, or with all data in memory. */
const temporaryFiles = [temporaryConfigFile, '.probe', 'lock', 'tls'];

const configSchema = z.object({
  formatVersion: z.literal(formatVersion),
  clusterId: z.string().min(1),
  engine: z.enum(votingEngines),
  replicas: z.number().int().positive(),
  port: z.number().int().positive(),
});

/** The content of `dev.json`. */
export type DevClusterConfig = Omit<z.infer<typeof configSchema>, 'formatVersion'>;
/** The cluster described by the flags of `dev`. */
export type RequestedConfig = Pick<DevClusterConfig, 'replicas' | 'port'> & {
  /** Default: that of an existing cluster, else `defaultEngine`. */
  readonly engine: EngineName | undefined;
};

/** Data directory of a replica of `dev`. */
export const replicaDirectory = (directory: string, id: number): string => join(directory, `replica-${id}`);

/** Writes `dev.json` atomically and durably. @throws CommandFailure */
export async function writeClusterConfig(directory: string, config: DevClusterConfig): Promise<void> {
  try {
    const text = `${JSON.stringify({ formatVersion, ...config }, null, 2)}\n`;
    const disk = await openDirectory(directory);
    const temporary = join(directory, temporaryConfigFile);
    await rm(temporary, { force: true });
    await writeFile(temporary, text, { flush: true, flag: 'wx', mode: fileMode });
    await disk.rename(temporaryConfigFile, configFile);
    await disk.syncDirectory();
  } catch (error) {
    throw storageFailure(`${join(directory, configFile)} cannot be written: ${describeSystemError(error)}`);
  }
}

/** The data directory of a cluster, locked by this process. */
export interface DevDirectory {
  readonly clusterId: string;
  readonly engine: EngineName;
  /** Releases the lock. */
  readonly close: () => Promise<void>;
}

/**
 * Opens or creates the data directory of a cluster. Resolves once the cluster id is durable.
 * @throws CommandFailure if the directory has other content or another configuration, or is in use
 */
export async function openDevDirectory(
  directory: string,
  requested: RequestedConfig,
  newClusterId: () => string,
): Promise<DevDirectory> {
  const names = await listDirectory(directory);
  if (names.includes(restoreMarker)) throw directoryRefused(incompleteRestore(directory).message);
  if (!names.includes(configFile) && names.some((name) => !temporaryFiles.includes(name))) {
    throw foreignDirectory(directory, names);
  }
  const lock = await createAndLock(directory);
  try {
    const { clusterId, engine } = await readOrCreateConfig(directory, requested, newClusterId);
    return { clusterId, engine, close: () => lock.release() };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** @throws CommandFailure */
async function createAndLock(directory: string): Promise<DirectoryLock> {
  try {
    await openDirectory(directory);
    return await lockDirectory(directory);
  } catch (error) {
    throw error instanceof DirectoryInUse || error instanceof UnusableDirectory
      ? directoryRefused(error.message)
      : error;
  }
}

async function readOrCreateConfig(
  directory: string,
  requested: RequestedConfig,
  newClusterId: () => string,
): Promise<DevClusterConfig> {
  const names = await listDirectory(directory);
  if (names.includes(configFile)) return matchingConfig(directory, await readConfig(directory), requested);
  const { engine = defaultEngine, replicas, port } = requested;
  const config = { clusterId: newClusterId(), engine, replicas, port };
  await writeClusterConfig(directory, config);
  return config;
}

/** Returns the sorted file names; empty if the directory does not exist. @throws CommandFailure */
export async function listDirectory(directory: string): Promise<string[]> {
  try {
    return await directoryContent(directory);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return [];
    throw directoryRefused(`${directory} cannot be read: ${describeSystemError(error)}`);
  }
}

/** @throws CommandFailure if the configurations differ */
function matchingConfig(
  directory: string,
  found: DevClusterConfig,
  { engine = found.engine, ...requested }: RequestedConfig,
): DevClusterConfig {
  const [foundText, requestedText] = [describeConfig(found), describeConfig({ ...requested, engine })];
  if (foundText === requestedText) return found;
  throw directoryRefused(
    `${directory} belongs to a cluster with ${foundText}; the flags describe ${requestedText}. Run the existing cluster ` +
      `(synod dev --data-dir ${directory} --replicas ${found.replicas} --port ${found.port}), ` +
      'or choose another directory with --data-dir',
  );
}

const describeConfig = ({ engine, replicas, port }: Omit<DevClusterConfig, 'clusterId'>): string => {
  const ports = replicas === 1 ? `port ${port}` : `ports ${port} to ${port + replicas - 1}`;
  return `${counted(replicas, 'replica')} on ${ports} with the ${engine} engine`;
};

async function readConfig(directory: string): Promise<DevClusterConfig> {
  const path = join(directory, configFile);
  try {
    const { formatVersion: _, ...config } = configSchema.parse(JSON.parse(decodeText(await readFile(path))));
    return config;
  } catch {
    throw directoryRefused(
      `${path} is not in the format of this version of synod dev (format ${formatVersion}); use the version that wrote ` +
        'it, or choose another directory with --data-dir',
    );
  }
}

/** Abbreviates the listing of a directory for a message. */
export const firstNames = (names: readonly string[]): string =>
  `${names.slice(0, 3).join(', ')}${names.length > 3 ? ', …' : ''}`;

const foreignDirectory = (directory: string, names: readonly string[]): CommandFailure =>
  directoryRefused(
    `${directory} is not a data directory of synod dev: it has no ${configFile}, but contains ` +
      `${firstNames(names)}; choose an empty or new directory with --data-dir`,
  );

/** The cluster chooses the ids of spares, so their directories are numbered from 1. */
export const spareDirectory = (directory: string, index: number): string =>
  join(directory, `spare-${index + 1}`);

/** The indexes of the spares that earlier runs have left. They always start, because they may be voters by now. */
export async function existingSpares(directory: string | undefined): Promise<number[]> {
  const names = directory === undefined ? [] : await listDirectory(directory);
  return names
    .flatMap((name) => /^spare-([1-9]\d?)$/.exec(name)?.[1] ?? [])
    .map((number) => Number(number) - 1);
}
