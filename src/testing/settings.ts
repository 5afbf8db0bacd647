import { join, resolve } from 'node:path';
import { GoHelpRequested } from '../base/go-flags.js';
import type { Logger } from '../base/logger.js';
import { isSecure } from '../protocol/net/address.js';
import { parseUrlList } from '../protocol/net/urls.js';
import { parseServerConfig } from '../server/config/parse-server-config.js';
import type { ServerConfig } from '../server/config/server-config.js';
import { type FlagName, Settings } from '../server/config/settings.js';
import type { ConsoleLogger } from './console-logger.js';

/** The largest cluster size that etcd recommends. */
const MAX_MEMBERS = 7;
const MAX_PORT = 65_535;
export const LOOPBACK = '127.0.0.1';
/** Names the real etcd that is run if no option does. */
export const ETCD_VARIABLE = 'ETCDKIT_ETCD';
/** All members are in one process, so the timeouts can be shorter than the defaults. */
const TIMING = ['--heartbeat-interval=50', '--election-timeout=500'];

/** Flags that do nothing if the data is in memory. */
const NEEDS_DISK = /^(data-dir|wal-dir|audit-log|memory-mlock|threads)$/;
/** Flags that say who the other members are. */
const FINDS_PEERS = /^(initial-cluster|join|discovery-(srv|endpoints))$/;
/** Flags that cannot have the same value for several members. */
const OF_ONE_MEMBER = /^(name|(listen|initial-advertise)-peer-urls|force-new-cluster)$/;
const CLIENT_TLS = /^(auto-tls|(cert|key|trusted-ca)-file|client-(cert|key|crl)-.*)$/;
const LISTENERS = ['listen-client-urls', 'listen-client-http-urls', 'listen-metrics-urls'] as const;
/** The warnings of the server that no flag has caused. */
const USUAL_WARNING =
  /^(Running http and grpc server on single|it isn't recommended to use default name)/;

/** The options that `startEtcd`, `startCluster` and `useEtcd` share. */
export interface ServerOptions {
  /**
   * The path or name of a real etcd, 3.4 or later, to run in place of etcdkit's server. Default: the
   * variable `ETCDKIT_ETCD`. An empty text stands for etcdkit's server.
   */
  readonly etcd?: string | undefined;
  /** Additional flags of each server, e.g. `['--max-txn-ops=1024']`. */
  readonly flags?: readonly string[] | undefined;
  /** Receives the log lines, e.g. `console`. By default nothing is logged. */
  readonly logger?: Logger | ConsoleLogger | undefined;
  /** The port for clients; further members take the next ones. By default free ports are used. */
  readonly port?: number | undefined;
  /** Whether to serve TLS and require client certificates. The result's `tls` names the files. */
  readonly tls?: boolean | undefined;
  /** Whether to require a login. The result's `login` has the user and the password. */
  readonly auth?: boolean | undefined;
}

export interface SettingsRequest extends ServerOptions {
  /** A `standalone` server has etcd's default name, peer URL and timing. */
  readonly members: number | 'standalone';
  /** Each member of a cluster gets a directory with its name in `directory`. */
  readonly storage?: 'memory' | 'disk' | { readonly directory: string } | undefined;
  readonly snapshot?: string | undefined;
}

/** What has been set aside for the members. A port that is missing is chosen by the system. */
export interface Resources {
  readonly peerPorts: readonly number[];
  readonly temporaryDirectory?: string | undefined;
  readonly tlsFlags?: readonly string[] | undefined;
}

/** Thrown if a number among the options is out of range. */
class OptionRangeError extends RangeError {
  readonly option: 'members' | 'port';

  constructor(option: 'members' | 'port', message: string) {
    super(message);
    this.option = option;
  }
}

/**
 * Turns options and flags into the configuration of each test server. A flag takes effect, is
 * refused, or gets a warning. Variables are ignored, so that a test does not depend on the machine.
 */
export class TestSettings {
  readonly names: readonly string[];
  /** Empty if the system chooses the ports. */
  readonly clientPorts: readonly number[];
  readonly isOnDisk: boolean;
  /** Complete after {@link configOf}. */
  readonly warnings = new Set<string>();
  readonly #request: SettingsRequest;
  readonly #flags = new Settings();

  /** @throws Error if an option or a flag is invalid, or if they contradict each other */
  constructor(request: SettingsRequest) {
    const { members, port, storage, snapshot } = request;
    const count = members === 'standalone' ? 1 : members;
    if (!isWithin(count, 1, MAX_MEMBERS)) {
      throw new OptionRangeError(
        'members',
        `a cluster has 1 to ${MAX_MEMBERS} members, not ${count}`,
      );
    }
    const maxPort = MAX_PORT + 1 - count;
    if (port !== undefined && !isWithin(port, 0, maxPort)) {
      throw new OptionRangeError('port', `the port must be from 1 to ${maxPort}, not ${port}`);
    }
    this.#request = request;
    this.#parse();
    this.names =
      count === 1 && (members === 'standalone' || this.isSet('name'))
        ? [this.#flags.get('name')]
        : Array.from({ length: count }, (_, index) => `m${index + 1}`);
    this.clientPorts = port ? this.names.map((_, index) => port + index) : [];
    this.#refuseConflicts();
    const needsDisk = this.#given(NEEDS_DISK).filter((name) => this.#flags.values[name] !== '-');
    this.isOnDisk =
      snapshot !== undefined ||
      (storage === undefined ? needsDisk.length > 0 : storage !== 'memory');
    if (!this.isOnDisk) this.#reportUnused(needsDisk, 'the data is in memory');
  }

  /** Whether the data is in a directory that the user has named. */
  get keepsData(): boolean {
    return this.isOnDisk && this.#namedDirectory('') !== undefined;
  }

  /** Whether the cluster has no other members than those that are started here. */
  get isSelfContained(): boolean {
    return this.#request.members !== 'standalone' && this.#given(FINDS_PEERS).length === 0;
  }

  isSet(name: FlagName): boolean {
    return this.#flags.isSet(name);
  }

  /** @throws Error with etcd's text if the flags are invalid */
  configOf(index: number, resources: Resources): ServerConfig {
    const name = this.names[index] ?? '';
    const argv = [
      `--name=${name}`,
      ...this.#clientFlags(this.clientPorts[index] ?? 0),
      ...this.#peerFlags(index, resources.peerPorts),
      ...(resources.tlsFlags ?? []),
      ...(this.#request.flags ?? []),
      // These come last, so that nothing can bring back the default directory.
      ...this.#pathFlags(name, resources.temporaryDirectory),
    ];
    const parsed = parseServerConfig(argv, {}, () => '');
    if (parsed.kind === 'exit') {
      const reason = parsed.logs.findLast(({ fields }) => fields?.error !== undefined)?.fields
        ?.error;
      throw new Error(String(reason ?? parsed.stderr));
    }
    for (const { level, message, fields } of parsed.logs) {
      if (level !== 'warn' || USUAL_WARNING.test(message)) continue;
      this.warnings.add(fields === undefined ? message : `${message} ${JSON.stringify(fields)}`);
    }
    this.#reportUnusedIn(parsed.config);
    return parsed.config;
  }

  #parse(): void {
    const flags = this.#flags;
    try {
      flags.parse(this.#request.flags ?? []);
    } catch (error) {
      if (!(error instanceof GoHelpRequested)) throw error;
      throw new Error(
        '--help starts no server; "etcdkit serve --help" or "etcd --help" lists the flags',
      );
    }
    if (flags.get('version')) throw new Error('--version starts no server');
    if (flags.get('config-file') !== '') {
      throw new Error(
        "--config-file would replace the test server's directory and ports; give its settings as flags",
      );
    }
  }

  #refuseConflicts(): void {
    const { port, tls, storage } = this.#request;
    const refuse = ([name]: readonly string[], reason: string): void => {
      if (name !== undefined) throw new Error(`--${name} cannot be used ${reason}`);
    };
    if (port) refuse(this.#given(/^listen-client-urls$/), 'together with a port');
    if (tls) {
      refuse(this.#given(/^(auto-tls|(cert|key|trusted-ca)-file)$/), 'with generated certificates');
      const isPlain = this.#flags.urls('listen-client-urls').some((url) => !isSecure(url));
      if (isPlain) refuse(this.#given(/^listen-client-urls$/), 'with TLS unless it has https');
    }
    if (typeof storage === 'object') {
      const isOther = resolve(storage.directory) !== resolve(this.#flags.get('data-dir'));
      if (storage.directory === '') throw new Error('the directory must not be empty');
      if (isOther) refuse(this.#given(/^data-dir$/), `with the directory ${storage.directory}`);
    }
    if (this.names.length === 1) return;
    refuse([...this.#given(OF_ONE_MEMBER), ...this.#given(FINDS_PEERS)], 'with several members');
    const fixed = LISTENERS.filter(
      (name) => this.isSet(name) && this.#flags.urls(name).some(({ host }) => !host.endsWith(':0')),
    );
    refuse(fixed, 'with several members, because they cannot share a port');
  }

  #clientFlags(port: number): string[] {
    const flags = this.#flags;
    const hasTls = this.#request.tls || flags.get('auto-tls') || flags.get('cert-file') !== '';
    const urls = this.isSet('listen-client-urls')
      ? flags.get('listen-client-urls')
      : `${hasTls ? 'https' : 'http'}://${LOOPBACK}:${port}`;
    return [`--listen-client-urls=${urls}`, `--advertise-client-urls=${reachableAddress(urls)}`];
  }

  #peerFlags(index: number, ports: readonly number[]): string[] {
    const flags = this.#flags;
    const given = (name: FlagName<'string'>) => (this.isSet(name) ? flags.get(name) : undefined);
    const scheme = flags.get('peer-auto-tls') ? 'https' : 'http';
    const urlOf = (at: number): string => `${scheme}://${LOOPBACK}:${ports[at] ?? 0}`;
    const listen = `--listen-peer-urls=${urlOf(index)}`;
    if (this.#request.members === 'standalone') return [listen];
    const advertised = (at: number): string =>
      given('initial-advertise-peer-urls') ??
      reachableAddress(given('listen-peer-urls') ?? urlOf(at));
    const initial = this.names.flatMap((name, at) =>
      advertised(at)
        .split(',')
        .map((url) => `${name}=${url}`),
    );
    return [
      ...TIMING,
      listen,
      `--initial-advertise-peer-urls=${advertised(index)}`,
      ...(this.isSelfContained ? [`--initial-cluster=${initial.join(',')}`] : []),
    ];
  }

  #pathFlags(name: string, temporary: string | undefined): string[] {
    const unnamed =
      this.isOnDisk && temporary !== undefined ? this.#within(temporary, name) : '/etcd';
    const paths = [`--data-dir=${this.#namedDirectory(name) ?? unnamed}`];
    if (this.names.length === 1) return paths;
    const [log, audit] = [this.#flags.get('wal-dir'), this.#flags.get('audit-log')];
    if (log !== '') paths.push(`--wal-dir=${join(log, name)}`);
    if (audit !== '' && audit !== '-' && this.isOnDisk) {
      paths.push(`--audit-log=${audit}.${name}`);
      this.warnings.add(`each member has its own --audit-log: ${audit}.m1 and so on`);
    }
    return paths;
  }

  /** Returns the data directory of a member, if the user has chosen it. */
  #namedDirectory(name: string): string | undefined {
    const { storage } = this.#request;
    if (typeof storage === 'object') return this.#within(storage.directory, name);
    const named = this.#flags.get('data-dir');
    if (named === '') return undefined;
    return this.names.length === 1 ? named : join(named, name);
  }

  #within(directory: string, name: string): string {
    // A name may contain `../`.
    const folder = this.isSet('name') ? 'm1' : name;
    return this.#request.members === 'standalone' ? directory : join(directory, folder);
  }

  #reportUnusedIn(config: ServerConfig): void {
    const { listenClientUrls, listenClientHttpUrls, listenMetricsUrls, listenPeerUrls } = config;
    const clientUrls = [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls];
    if (!clientUrls.some(isSecure)) {
      this.#reportUnused(this.#given(CLIENT_TLS), 'clients are served without TLS');
    }
    if (!listenPeerUrls.some(isSecure)) {
      this.#reportUnused(this.#given(/^peer-/), 'members are served without TLS');
    }
    if (this.#request.logger !== undefined && !this.isSet('log-outputs')) {
      this.#reportUnused(this.#given(/^log-format$/), 'the logger formats the lines');
    }
  }

  #reportUnused(names: readonly string[], reason: string): void {
    for (const name of names) this.warnings.add(`--${name} has no effect, because ${reason}`);
  }

  /** Returns the user's flags of these names, except those that are empty, 0 or off. */
  #given(names: RegExp): string[] {
    return [...this.#flags.given].filter((name) => names.test(name) && this.#flags.values[name]);
  }
}

/** Replaces the wildcard hosts of an address or of URLs, to which no client can connect. */
export function reachableAddress(text: string): string {
  return text.replace(/(?<=^|\/\/)(0\.0\.0\.0|\[::\])(?=:\d)/g, LOOPBACK);
}

/** Returns the configuration with which a server starts again on the ports that it has got. */
export function withBoundPorts(config: ServerConfig, addresses: readonly string[]): ServerConfig {
  const listenClientUrls = config.listenClientUrls.flatMap((url, at) =>
    /^https?:.*:0$/.test(url.text) ? parseUrlList(`${url.scheme}://${addresses[at]}`) : url,
  );
  return { ...config, listenClientUrls };
}

function isWithin(value: number, lowest: number, highest: number): boolean {
  return Number.isInteger(value) && value >= lowest && value <= highest;
}
