import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { splitWords } from '../../../src/cli/shell/words.js';
import { probe } from '../../../src/rpc/connect.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import type { RoutedHosts } from '../network.js';
import type { Container, ContainerOptions, Image } from './image.js';
import { resourcesIn, type Kinds, type PodContainer, type Resource } from './manifest.js';

const namespace = 'default';

interface Pod {
  readonly host: number;
  readonly options: ContainerOptions;
  container: Container;
}

/**
 * Runs the pods of the StatefulSet `synod` as Kubernetes would. Each new pod has a new IP address under the same host name, and
 * packets to the old address are dropped.
 */
export class KubernetesModel {
  readonly #resources = new Map<string, Resource>();
  readonly #pods = new Map<string, Pod>();
  readonly #deletedClaims = new Set<string>();
  #lastHost = 0;

  /** @param directory the working directory of kubectl, which also gets the volumes */
  constructor(
    private readonly image: Image,
    private readonly network: RoutedHosts,
    private readonly directory: string,
  ) {}

  /** Follows a command line of kubectl. @throws Error if it fails, or is not implemented */
  async kubectl(line: string): Promise<void> {
    const is = (start: string) => `${line} `.startsWith(`kubectl ${start} `);
    const words = splitWords(line);
    const resources = words.filter((_, index) => words[index - 1] === '-f').flatMap(resourcesIn);
    if (is('apply -f')) {
      for (const resource of resources) this.#resources.set(keyOf(resource), resource);
      await this.createPods();
    } else if (is('delete -f')) for (const resource of resources) this.#resources.delete(keyOf(resource));
    else if (is('create secret generic') && words[5] === '--from-file')
      this.#createSecret(words[4]!, words[6]!);
    else if (is('delete pvc')) this.#deletedClaims.add(words[3]!);
    else if (is('delete pod')) await this.#replacePod(words[3]!);
    else if (is('exec') && words[3] === '--') await this.exec(words[2]!, ...words.slice(4));
    else if (is('rollout status statefulset/synod')) await this.untilReady();
    else if (is('rollout restart statefulset/synod')) {
      for (const name of this.#podNames.reverse()) {
        await this.#replacePod(name);
        await this.untilReady([name]);
      }
    } else throw new Error(`not implemented: ${line}`);
  }

  exec(name: string, ...command: string[]): Promise<string> {
    return this.image.start(command, this.#pods.get(name)!.options).succeeded();
  }

  async passes(name: string, kind: `${'startup' | 'readiness' | 'liveness'}Probe`): Promise<boolean> {
    const { ports, [kind]: action } = this.#container;
    const host = this.network.address(this.#pods.get(name)!.host);
    const portOf = (portName: string) => ports.find((port) => port.name === portName)!.containerPort;
    const [{ status }] = await Promise.allSettled([
      'exec' in action
        ? this.exec(name, ...action.exec.command)
        : probe({ kind: 'tcp', host, port: portOf(action.tcpSocket.port) }, 5000),
    ]);
    return status === 'fulfilled';
  }

  /** Restarts a replica that found no cluster to join, as Kubernetes does. Every other exit is an error. */
  async untilReady(names = this.#podNames): Promise<void> {
    for (const name of names) {
      const pod = this.#pods.get(name)!;
      await until(`${name} is ready`, hangLimitMs, async () => {
        if (pod.container.hasExited) {
          if ((await pod.container.exitCode) !== 2) throw new Error(`${name} has exited`);
          pod.container = this.image.start(this.#container.command, pod.options);
        }
        if ((await this.passes(name, 'startupProbe')) && (await this.passes(name, 'readinessProbe')))
          return true;
        return sleep(250, undefined);
      });
    }
  }

  get logs(): string {
    return [...this.#pods].map(([name, { container }]) => `${name}:\n${container.output}`).join('\n');
  }

  /** Creates the pods that are missing. */
  async createPods(): Promise<void> {
    for (const name of this.#podNames.filter((each) => !this.#pods.has(each))) {
      const host = (this.#lastHost += 1);
      const options = {
        network: this.network.on(host),
        mounts: this.#mounts(name),
        environment: this.#environment(name),
      };
      this.#publishNames();
      this.#pods.set(name, { host, options, container: this.image.start(this.#container.command, options) });
      this.#publishNames();
      if (this.#spec.podManagementPolicy !== 'Parallel') await this.untilReady([name]);
    }
  }

  async deletePods(names = [...this.#pods.keys()]): Promise<void> {
    for (const name of names) {
      const { container, host } = this.#pods.get(name)!;
      this.network.isolate(host);
      await container.stop();
      this.#pods.delete(name);
    }
  }

  async #replacePod(name: string): Promise<void> {
    await this.deletePods([name]);
    await this.createPods();
  }

  #get<Kind extends keyof Kinds>(kind: Kind, name: string): Kinds[Kind] {
    const resource = this.#resources.get(`${kind}/${name}`);
    if (resource === undefined) throw new Error(`there is no ${kind} ${name}`);
    return resource as unknown as Kinds[Kind];
  }

  get #spec() {
    return this.#get('StatefulSet', 'synod').spec;
  }

  get #container(): PodContainer {
    return this.#spec.template.spec.containers[0];
  }

  get #podNames(): string[] {
    const { replicas, ordinals } = this.#spec;
    return Array.from({ length: replicas }, (_, index) => `synod-${index + (ordinals?.start ?? 0)}`);
  }

  #createSecret(name: string, files: string): void {
    const entries = files
      .split(',')
      .map((file) => [basename(file), readFileSync(join(this.directory, file), 'utf8')] as const);
    this.#resources.set(`Secret/${name}`, {
      kind: 'Secret',
      metadata: { name },
      data: Object.fromEntries(entries),
    });
  }

  #publishNames(): void {
    const { serviceName } = this.#spec;
    const { clusterIP, publishNotReadyAddresses } = this.#get('Service', serviceName).spec;
    if (clusterIP !== 'None' || !publishNotReadyAddresses)
      throw new Error('starting pods have no host names');
    const lines = [...this.#pods].map(
      ([name, { host }]) => `${this.network.address(host)} ${name}.${serviceName}.${namespace}.svc\n`,
    );
    writeFileSync(join(this.directory, 'hosts'), `127.0.0.1 localhost\n${lines.join('')}`);
  }

  #environment(pod: string): Record<string, string> {
    const fields: Record<string, string> = { 'metadata.name': pod, 'metadata.namespace': namespace };
    const { env, envFrom } = this.#container;
    return Object.fromEntries([
      ...envFrom.flatMap(({ configMapRef: { name, optional } }) =>
        optional && !this.#resources.has(`ConfigMap/${name}`)
          ? []
          : Object.entries(this.#get('ConfigMap', name).data),
      ),
      ...env.map(
        ({ name, value, valueFrom }) => [name, value ?? fields[valueFrom!.fieldRef.fieldPath]!] as const,
      ),
    ]);
  }

  #mounts(pod: string): Record<string, string> {
    const volumes = this.#container.volumeMounts.map(
      ({ name, mountPath }) => [mountPath, this.#volume(name, pod)] as const,
    );
    return { '/etc/hosts': join(this.directory, 'hosts'), ...Object.fromEntries(volumes) };
  }

  #volume(name: string, pod: string): string {
    const { volumeClaimTemplates, template } = this.#spec;
    if (volumeClaimTemplates.some(({ metadata }) => metadata.name === name)) {
      const claim = join(this.directory, `${name}-${pod}`);
      if (this.#deletedClaims.delete(basename(claim))) rmSync(claim, { recursive: true });
      mkdirSync(join(claim, 'lost+found'), { recursive: true });
      return claim;
    }
    const volume = template.spec.volumes.find((each) => each.name === name)!;
    const { data } =
      'secret' in volume
        ? this.#get('Secret', volume.secret.secretName)
        : this.#get('ConfigMap', volume.configMap.name);
    const folder = mkdtempSync(join(this.directory, name));
    for (const [file, text] of Object.entries(data)) writeFileSync(join(folder, file), text);
    return folder;
  }
}

const keyOf = ({ kind, metadata }: Resource): string => `${kind}/${metadata.name}`;
