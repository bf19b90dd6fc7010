import { readFileSync } from 'node:fs';
import { run } from './run.js';

const ip = (line: string): void => run('ip', ...line.split(' '));

/** Ephemeral ports before and after `dropNewConnections`. Later files keep the range, so it must lie above that of `freePorts`. */
const usualPorts = '32768 39999';
const newPorts = '40000 49999';
const portsAfterStranding = '50000 59999';
/** Of the rules that `heal` deletes. Without it, the deletion of `from all` could match any rule. */
const healablePriority = 100;

/**
 * Hosts in network namespaces of their own, and this process, connected by a router. The router drops packets silently, as a
 * failed network does. Requires a network namespace in which this process is root.
 */
export class RoutedHosts {
  /** Rules of the router that drop packets. */
  #drops: string[] = [];

  constructor(private readonly count: number) {
    ip('netns add router');
    run('nsenter', '--net=/run/netns/router', 'sysctl', '-qw', 'net.ipv4.ip_forward=1');
    this.#connect(0);
    for (const host of this.hosts) {
      ip(`netns add host${host}`);
      ip(`-n host${host} link set lo up`);
      this.#connect(host);
    }
    this.#usePorts(usualPorts);
  }

  /** From 1. */
  get hosts(): readonly number[] {
    return Array.from({ length: this.count }, (_, index) => index + 1);
  }

  address(host: number): string {
    return `10.0.${host}.2`;
  }

  /** The words that run a program on a host. */
  on(host: number): readonly string[] {
    return ['nsenter', `--net=/run/netns/host${host}`];
  }

  /** Limits both directions of the link of a host, as a router with a queue of 200 ms does. */
  limitRate(host: number, rate: string): void {
    const limit = `root tbf rate ${rate} burst 4kb latency 200ms`;
    for (const line of [
      `-n router qdisc replace dev to${host}`,
      `${host === 0 ? '' : `-n host${host} `}qdisc replace dev eth0`,
    ])
      run('tc', ...`${line} ${limit}`.split(' '));
  }

  /** Drops a share of the packets from and to a host at random. It needs iptables. */
  losePackets(host: number, share: number): void {
    this.#filter(host, `-m statistic --mode random --probability ${share}`);
  }

  /** Drops all longer packets from and to a host without notice, as a path with a wrong MTU does. It needs iptables. */
  loseLargePackets(host: number, limitBytes: number): void {
    this.#filter(host, `-m length ! --length 0:${limitBytes}`);
  }

  #filter(host: number, match: string): void {
    for (const direction of ['-i', '-o']) {
      const rule = `-A FORWARD ${direction} to${host} ${match} -j DROP`;
      run('nsenter', '--net=/run/netns/router', 'iptables-legacy', ...rule.split(' '));
    }
  }

  /** What this process has sent through its link. */
  sentBytes(): number {
    return Number(readFileSync('/proc/self/net/dev', 'utf8').split('eth0:')[1]?.trim().split(/ +/)[8]);
  }

  /** Drops all packets between hosts, this process included. */
  dropAll(): void {
    this.#drop('from all');
  }

  /** Drops the packets from and to a host. */
  isolate(host: number): void {
    this.#drop(`from ${this.address(host)}`);
    this.#drop(`to ${this.address(host)}`);
  }

  /** Drops the packets of connections that are opened from now on. */
  dropNewConnections(): void {
    this.#usePorts(newPorts);
    const range = newPorts.replace(' ', '-');
    this.#drop(`ipproto tcp sport ${range}`);
    this.#drop(`ipproto tcp dport ${range}`);
  }

  /** Drops the packets of all connections that are open or being opened, also after `heal`. It works once, before `dropNewConnections`. */
  strandConnections(): void {
    const range = usualPorts.replace(' ', '-');
    this.#usePorts(portsAfterStranding);
    for (const end of ['sport', 'dport'])
      ip(`-n router rule add priority ${healablePriority + 1} ipproto tcp ${end} ${range} blackhole`);
  }

  heal(): void {
    for (const rule of this.#drops.splice(0))
      ip(`-n router rule del priority ${healablePriority} ${rule} blackhole`);
  }

  remove(): void {
    // The kernel removes the links of a deleted namespace later, when the next test may need the name.
    ip('link del eth0');
    for (const host of this.hosts) ip(`netns del host${host}`);
    ip('netns del router');
  }

  #drop(rule: string): void {
    ip(`-n router rule add priority ${healablePriority} ${rule} blackhole`);
    this.#drops.push(rule);
  }

  /** Host 0 is this process. */
  #connect(host: number): void {
    const namespace = host === 0 ? '' : `-n host${host} `;
    ip(`${namespace}link add eth0 type veth peer name to${host} netns router`);
    ip(`${namespace}address add ${this.address(host)}/24 dev eth0`);
    ip(`${namespace}link set eth0 up`);
    ip(`-n router address add 10.0.${host}.1/24 dev to${host}`);
    ip(`-n router link set to${host} up`);
    ip(`${namespace}route add default via 10.0.${host}.1`);
  }

  #usePorts(range: string): void {
    const setting = ['sysctl', '-qw', `net.ipv4.ip_local_port_range=${range}`];
    run('env', ...setting);
    for (const host of this.hosts) run('env', ...this.on(host), ...setting);
  }
}
