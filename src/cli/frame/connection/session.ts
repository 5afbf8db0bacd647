import type { Flags } from '../../../base/flags/declaration.js';
import { type Logger, silentLogger } from '../../../base/logger.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../../client/caller.js';
import { Client, type ClientOptions, type InternalClientOptions } from '../../../client/client.js';
import { type ConnectionDiagnosis, diagnosisText } from '../../../client/diagnosis.js';
import { ClientConfigError, diagnosesOf, errorText } from '../../../client/errors.js';
import type { Connector } from '../../../client/transport/connection-options.js';
import type { DecryptionKeys } from '../../../tools/decoding/encrypted-value.js';
import { contextNameIn, namesCluster } from '../../../tools/sources/endpoint-text.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../exit.js';
import { UnsupportedFormatError } from '../../output/printer.js';
import { ADDRESS_FLAGS, type GlobalValues } from '../catalog/global-flags.js';
import { goLogTime } from '../catalog/go-log.js';
import type { Terminal } from '../terminal/terminal.js';
import { isLogLevel, ToolLogger } from '../terminal/tool-log.js';
import type { AppliedContext } from './apply-context.js';
import { authOptions, clientTls } from './client-config.js';
import type { Context } from './contexts-file.js';
import { applyEnvironment, debugLines, type EnvironmentTarget, variableOf } from './environment.js';
import type { NamedTwice } from './named-twice.js';
import type { ReadOnlyGuard } from './read-only-guard.js';
import type { SharedClients } from './shared-clients.js';

export interface SessionOptions {
  readonly terminal: Terminal;
  /** Flags that environment variables can set. */
  readonly inheritedFlags: Flags;
  readonly values: Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
  /** ETCDCTL_* variables that the command reads itself. */
  readonly ownVariables: readonly string[];
  /** Name of the client in log lines; undefined for a client that logs nothing. */
  readonly loggerName: string | undefined;
  /**
   * The clients that the commands of a batch share; absent if the session creates its own clients.
   */
  readonly sharedClients?: SharedClients | undefined;
}

/** The options that all clients of a session have in common. */
interface SharedOptions extends Omit<ClientOptions, 'endpoints'> {
  /** Set for a read-only context. */
  readonly guard?: ReadOnlyGuard | undefined;
  /** Set if both a variable and a flag name the cluster. */
  readonly namedTwice?: NamedTwice | undefined;
}

interface Endpoints {
  readonly endpoints: readonly string[];
}

/**
 * A command's access to a cluster. It works out the endpoints, certificates and login from the
 * global flags, the environment and the context, creates clients with them, and closes those
 * clients when the command ends.
 *
 * The settings are evaluated in the same order as in etcdctl, so that the same mistake is reported
 * first: variables, discovery, TLS, password, output format, login.
 */
export class Session {
  /** All flags of the command, including values from the environment. */
  readonly values: Readonly<Record<string, unknown>>;
  /** The same values, with the types of the global flags. */
  readonly flags: GlobalValues;
  readonly endpoints: readonly string[];
  /** The settings of the context, if one is named. */
  readonly context: Context | undefined;
  readonly #shared: SharedOptions;
  readonly #options: SessionOptions;
  readonly #sharedClients: SharedClients | undefined;
  readonly #clients = new Map<Client, readonly string[]>();
  /** The sessions of other clusters, by their endpoints or the name of their context. */
  readonly #others = new Map<string, Session>();
  #decryptionKeys: Promise<DecryptionKeys | undefined> | undefined;

  private constructor(
    values: Readonly<Record<string, unknown>>,
    endpoints: readonly string[],
    shared: SharedOptions,
    options: SessionOptions,
    context?: Context,
  ) {
    this.context = context;
    this.values = values;
    // The flags are declared in GLOBAL_FLAGS, so the values have these types.
    this.flags = values as unknown as GlobalValues;
    this.endpoints = endpoints;
    this.#shared = shared;
    this.#options = options;
    this.#sharedClients = options.sharedClients;
  }

  /** @throws CommandFailure */
  static async open(options: SessionOptions): Promise<Session> {
    const { terminal } = options;
    const values = { ...options.values };
    const target = { flags: options.inheritedFlags, values, given: new Set(options.given) };
    applyEnvironment(terminal.environment, target, new ToolLogger(terminal), options.ownVariables);
    return Session.#configured(options, target, await namedTwice(options, target));
  }

  /**
   * Completes the flags from a context, a static pod and DNS, reads the TLS files, and asks for a
   * missing password. Nothing is connected yet.
   */
  static async #configured(
    options: SessionOptions,
    target: EnvironmentTarget,
    namedTwice?: NamedTwice,
  ): Promise<Session> {
    const { terminal } = options;
    const { values, given } = target;
    const { flags, context } = await complete(target, terminal);
    if (flags.debug) terminal.error(debugLines(values, options.inheritedFlags));
    const discovery = await discover(flags, terminal);
    const tls = await clientTls(flags, given, discovery.serverName);
    const shared: SharedOptions = {
      dialTimeoutMillis: flags['dial-timeout'],
      keepaliveMillis: flags['keepalive-time'],
      keepaliveTimeoutMillis: flags['keepalive-timeout'],
      maxSendBytes: flags['max-request-bytes'],
      maxReceiveBytes: flags['max-recv-bytes'],
      environment: terminal.environment,
      ...(flags.debug ? { onConnectionChange: connectionLog(terminal) } : {}),
      logger: clientLogger(terminal, options.loggerName),
      tls,
      guard: context?.guard,
      namedTwice,
      ...(await authOptions(flags, terminal, context?.name)),
    };
    return new Session(values, discovery.endpoints, shared, options, context?.settings);
  }

  /**
   * Creates a client, and logs in if the flags contain credentials.
   * @param endpoints default: all endpoints from the command line or from discovery. `context:NAME`
   *   stands for the endpoints, certificates and user of that context.
   * @param exitCode exit code if the login fails
   * @throws CommandFailure
   */
  async client(
    endpoints: readonly string[] = this.endpoints,
    exitCode: number = ExitCode.BadConnection,
  ): Promise<Client> {
    const name = contextIn(endpoints);
    if (name !== undefined) return (await this.#ofContext(name)).client(undefined, exitCode);
    return this.#open({ ...this.#shared, endpoints }, exitCode);
  }

  /**
   * Returns the session for a second cluster, which a flag such as `--to` or `--from` names. That
   * session is closed together with this one.
   * @param flag the name of that flag, for the error message
   * @param place `context:NAME`, or endpoints that are reached with this session's settings; empty
   *   for this session's own cluster
   * @throws CommandFailure
   */
  async at(place: string, flag = '--to'): Promise<Session> {
    if (place === '') return this;
    const name = contextNameIn(place);
    if (name !== undefined) return this.#ofContext(name);
    // The flag `--into` of `backup restore` always names a cluster, and accepts whatever
    // `--endpoints` does, such as a host without a port. Other flags need HOST:PORT or a URL.
    if (flag !== '--into' && !namesCluster(place)) {
      throw badArguments(`${flag} needs an endpoint (HOST:PORT) or context:NAME, not ${place}`);
    }
    const endpoints = place.split(',');
    const session =
      this.#others.get(place) ??
      new Session(
        { ...this.values, endpoints },
        endpoints,
        { ...this.#shared, namedTwice: undefined },
        this.#options,
      );
    this.#others.set(place, session);
    return session;
  }

  /**
   * Returns the session for `context:NAME`. Its endpoints, certificates and user come from the
   * context alone. From this session it takes only the timeouts, the size limits and the path of
   * the contexts file.
   */
  async #ofContext(name: string): Promise<Session> {
    const known = this.#others.get(name);
    if (known !== undefined) return known;
    const { contextTarget } = await import('./apply-context.js');
    const target = contextTarget(name, this.values, this.#options);
    const session = await Session.#configured(this.#options, target);
    this.#others.set(name, session);
    return session;
  }

  /**
   * Returns the keys that decrypt Kubernetes' encrypted values, or undefined if none are known.
   * They come from the file that the context names. With `--kubeadm` or `--static-pod`, they may
   * also come from the file that the API server on this node uses.
   */
  async decryptionKeys(): Promise<DecryptionKeys | undefined> {
    const { kubeadm, 'static-pod': path } = this.flags;
    const stored = this.context?.['encryption-provider-config'];
    if (!stored && !kubeadm && !path) return undefined;
    const { keysOfCluster } = await import('./static-pod.js');
    // Remembered, so that a missing file causes only one warning.
    this.#decryptionKeys ??= keysOfCluster(String(stored ?? ''), path, this.#options.terminal);
    return this.#decryptionKeys;
  }

  /**
   * Lets a command fail early on a read-only context, before it prepares writes that would be
   * refused. This is only a courtesy: the clients refuse such writes in any case.
   * @throws ToolError if the context is read-only
   */
  requireWritable(): void {
    if (this.#shared.guard !== undefined) throw this.#shared.guard.refusal();
  }

  /**
   * Lets a command fail before its work if a variable and a flag name different clusters. Every
   * client is checked in any case, but some commands take a client that fails for a member that is
   * down.
   * @throws CommandFailure
   */
  async requireOneCluster(): Promise<void> {
    const options = { ...this.#shared, endpoints: this.endpoints };
    await this.#shared.namedTwice?.checked(options, () => this.deadline());
  }

  /**
   * Returns a second session with the same settings, whose clients can be closed without closing
   * those of this one. Both sessions must be closed.
   */
  another(): Session {
    return new Session(this.values, this.endpoints, this.#shared, this.#options, this.context);
  }

  /**
   * Like {@link client}, but `connector` makes the connections. `conformance` uses this to talk to
   * a server through the library grpc-js instead of etcdkit's own HTTP/2.
   * @throws CommandFailure
   */
  async clientThrough(connector: Connector): Promise<Client> {
    return this.#open({ ...this.#shared, endpoints: this.endpoints, connector });
  }

  /** The TLS settings that the flags ask for. */
  get tls(): ClientOptions['tls'] {
    return this.#shared.tls;
  }

  /**
   * Creates a client for another cluster, the destination of `make-mirror`, with the time and size
   * limits of this session.
   * @param access TLS settings and credentials for that cluster
   * @throws CommandFailure if the login fails
   */
  async foreignClient(
    endpoint: string,
    access: Pick<ClientOptions, 'tls' | 'user' | 'password'>,
  ): Promise<Client> {
    if (contextNameIn(endpoint) !== undefined) {
      if (access.tls === undefined && access.user === undefined) return this.client([endpoint]);
      throw badArguments(
        `${endpoint} has its own certificates and user, and cannot be used with --dest-*`,
      );
    }
    const { tls: _tls, user: _user, password: _password, token: _token, ...limits } = this.#shared;
    // If this session's context is read-only and the destination is one of its own endpoints, the
    // new client must refuse writes too.
    const guard = this.endpoints.includes(endpoint) ? limits.guard : undefined;
    return this.#open({
      ...limits,
      ...access,
      guard,
      namedTwice: undefined,
      endpoints: [endpoint],
    });
  }

  async #open(
    { namedTwice, ...wanted }: InternalClientOptions & SharedOptions & Endpoints,
    exitCode: number = ExitCode.BadConnection,
  ): Promise<Client> {
    try {
      const endpoints = await namedTwice?.checked(wanted, () => this.deadline());
      const options = { ...wanted, endpoints: endpoints ?? wanted.endpoints };
      const shared = this.#sharedClients?.get(options);
      const client = shared ?? new Client(options);
      this.#clients.set(client, options.endpoints);
      if (shared === undefined) await client.authenticate();
      else await this.#sharedClients?.logIn(shared);
      return client;
    } catch (error) {
      throw callFailure(error, exitCode);
    }
  }

  /**
   * Returns options for a call that starts now. `--command-timeout` limits the call, unless `rule`
   * is `none`.
   */
  deadline(rule: 'after-setup' | 'none' = 'after-setup'): CallOptions {
    if (rule === 'none') return {};
    return { deadlineMillis: nodeClock.monotonicMillis() + this.flags['command-timeout'] };
  }

  /**
   * Returns, for each endpoint, at which step a failed call got stuck: for example the DNS lookup,
   * the TCP connection or the TLS handshake. If the call got no answer in time, this also asks the
   * members whether they have a leader.
   */
  async diagnoses(error: unknown): Promise<readonly ConnectionDiagnosis[]> {
    const known = diagnosesOf(error);
    const silent = known.filter(({ layer }) => layer === 'deadline');
    for (const [client, endpoints] of this.#clients) {
      const asked = silent.some(({ endpoint }) =>
        endpoints.some((text) => text.endsWith(endpoint)),
      );
      const explained = asked ? await client.explain(error) : known;
      if (explained !== known) return explained;
    }
    return known;
  }

  /** Adds the connection diagnoses to a failure as its hint. */
  async explained(failure: CommandFailure): Promise<CommandFailure> {
    const { exitCode, message, cause } = failure;
    const diagnoses = await this.diagnoses(cause);
    if (diagnoses.length === 0) return failure;
    const hint = diagnoses.map(diagnosisText).join('\n');
    return new CommandFailure(exitCode, message, { cause, hint });
  }

  close(): void {
    if (this.#sharedClients === undefined) {
      for (const client of this.#clients.keys()) client.close();
    }
    this.#clients.clear();
    for (const session of this.#others.values()) session.close();
  }
}

/** Completes the flags from the context and the static pod that they name. */
async function complete(
  target: EnvironmentTarget,
  terminal: Terminal,
): Promise<{ readonly flags: GlobalValues; readonly context: AppliedContext | undefined }> {
  const { values, given } = target;
  // The flags are declared in GLOBAL_FLAGS, so the values have these types.
  const flags = values as unknown as GlobalValues;
  const isNamed = given.has('context') || contextIn(flags.endpoints) !== undefined;
  const context = isNamed
    ? await (await import('./apply-context.js')).applyContext(target, terminal)
    : undefined;
  if (flags.kubeadm || given.has('static-pod')) {
    const { applyStaticPod } = await import('./static-pod.js');
    await applyStaticPod(target, given.has('static-pod') ? flags['static-pod'] : undefined);
  }
  return { flags, context };
}

/**
 * Returns the check that is needed if variables say where the cluster is, and so do etcdkit's own
 * flags. `--endpoints` is different: it is typed in the same line, and replaces only the address.
 * @param target the flags with the values of the variables
 */
async function namedTwice(
  typed: SessionOptions,
  target: EnvironmentTarget,
): Promise<NamedTwice | undefined> {
  const isOn = (name: string): boolean => target.given.has(name) && Boolean(target.values[name]);
  const flags = ['context', 'kubeadm', 'static-pod'].filter(
    (name) => typed.given.has(name) && isOn(name),
  );
  const variables = ADDRESS_FLAGS.filter((name) => !typed.given.has(name) && isOn(name));
  if (flags.length === 0 || variables.length === 0) return undefined;
  const endpointsOf = async (source: Pick<SessionOptions, 'values' | 'given'>) => {
    const copy = { ...target, values: { ...source.values }, given: new Set(source.given) };
    const completed = await complete(copy, typed.terminal);
    return (await discover(completed.flags, typed.terminal)).endpoints;
  };
  const { NamedTwice } = await import('./named-twice.js');
  return new NamedTwice(
    { names: variables.map(variableOf), endpoints: await endpointsOf(target) },
    { names: flags, endpoints: await endpointsOf(typed) },
  );
}

/** Returns NAME if the endpoints are just `context:NAME`. */
function contextIn(endpoints: readonly string[]): string | undefined {
  return endpoints.length === 1 ? contextNameIn(endpoints[0] ?? '') : undefined;
}

/**
 * Turns the error of a call into the failure that ends the command: etcdctl's message, with the
 * connection diagnoses as a hint.
 * @param message builds the message from the error's text
 */
export function callFailure(
  error: unknown,
  exitCode: number = ExitCode.Error,
  message: (text: string) => string = (text) => text,
): CommandFailure {
  const known = toolFailure(error);
  if (known instanceof CommandFailure) return known;
  if (error instanceof UnsupportedFormatError) {
    return new CommandFailure(ExitCode.BadFeature, error.message);
  }
  const code = error instanceof ClientConfigError ? ExitCode.BadConnection : exitCode;
  const hint = diagnosesOf(error).map(diagnosisText).join('\n');
  return new CommandFailure(code, message(errorText(error)), {
    cause: error,
    ...(hint === '' ? {} : { hint }),
  });
}

/** Logs connection state changes in grpc's format, as etcdctl does with `--debug`. */
function connectionLog(terminal: Terminal): NonNullable<ClientOptions['onConnectionChange']> {
  return ({ endpoint, state, failure }) => {
    const cause = failure === undefined ? '' : `, last error: ${diagnosisText(failure)}`;
    const text = `Subchannel Connectivity change to ${state}${cause}`;
    terminal.error(`${goLogTime()}INFO: [core] [${endpoint}] ${text}\n`);
  };
}

/** Creates the logger of the client. ETCD_CLIENT_DEBUG sets its level. */
function clientLogger(terminal: Terminal, name: string | undefined): Logger {
  if (name === undefined) return silentLogger;
  const level = terminal.environment.ETCD_CLIENT_DEBUG ?? '';
  return new ToolLogger(terminal, isLogLevel(level) ? level : 'info', name, 'client/caller.ts');
}

/**
 * Looks up the endpoints in DNS if `--discovery-srv` is given. If none is found, those of
 * `--endpoints` are used. With `--insecure-discovery=false`, `serverName` is the domain, which the
 * servers' certificates must name.
 */
async function discover(
  flags: GlobalValues,
  terminal: Terminal,
): Promise<{ endpoints: readonly string[]; serverName: string | undefined }> {
  const domain = flags['discovery-srv'];
  if (domain === '') return { endpoints: flags.endpoints, serverName: undefined };
  const { discoverEndpoints } = await import('../../../client/srv-discovery.js');
  const found = await discoverEndpoints(domain, flags['discovery-srv-name']).catch((error) => {
    throw callFailure(error);
  });
  if (flags['insecure-discovery']) {
    return { endpoints: found.length > 0 ? found : flags.endpoints, serverName: undefined };
  }
  const secure = found.filter((endpoint) => {
    const keep = endpoint.startsWith('https://');
    if (!keep) terminal.error(`ignoring discovered insecure endpoint "${endpoint}"\n`);
    return keep;
  });
  return { endpoints: secure.length > 0 ? secure : flags.endpoints, serverName: domain };
}
