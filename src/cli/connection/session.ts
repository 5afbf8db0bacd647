import { variableOf } from '../../base/command-variables.js';
import type { Flags } from '../../base/flags/declaration.js';
import { type Logger, silentLogger } from '../../base/logger.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { CallOptions } from '../../client/caller.js';
import { Client, type ClientOptions, type InternalClientOptions } from '../../client/client.js';
import type { CredentialOptions } from '../../client/credentials.js';
import { type ConnectionDiagnosis, diagnosisText } from '../../client/diagnosis.js';
import { isAmong } from '../../client/endpoint.js';
import { ClientConfigError, diagnosesOf, errorText } from '../../client/errors.js';
import type { KnownCluster } from '../../client/own-addresses.js';
import type { Connector } from '../../client/transport/connection-options.js';
import type { DecryptionKeys } from '../../tools/decoding/encrypted-value.js';
import { contextNameIn, namesCluster } from '../../tools/sources/endpoint-text.js';
import type { CommandLine } from '../args/flag-set.js';
import { ADDRESS_FLAGS, GLOBAL_FLAGS, type GlobalValues } from '../catalog/global-flags.js';
import { goLogTime } from '../catalog/go-log.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../exit.js';
import { UnsupportedFormatError } from '../output/printer.js';
import type { Terminal } from '../terminal/terminal.js';
import { isLogLevel, ToolLogger } from '../terminal/tool-log.js';
import type { AppliedContext } from './apply-context.js';
import { authOptions, clientTls } from './client-config.js';
import type { Context } from './contexts-file.js';
import {
  applyEnvironment,
  debugLines,
  type EnvironmentTarget,
  overruledVariables,
  takeShellLogin,
} from './environment.js';
import {
  ALL_PARTS,
  adviceForContext,
  adviceForEndpoints,
  adviceForSecond,
  adviceForShell,
  adviceForVariables,
  boundParts,
  dropVariableLogin,
  hasPart,
  type LoginParts,
  NO_PARTS,
  partsAmong,
  withoutParts,
} from './login-scope.js';
import type { NamedTwice } from './named-twice.js';
import type { ReadOnlyGuard } from './read-only-guard.js';
import type { SharedClients } from './shared-clients.js';
import { type ShellCluster, shellCluster } from './shell-cluster.js';

export interface SessionOptions {
  readonly terminal: Terminal;
  /** Flags that environment variables can set. */
  readonly inheritedFlags: Flags;
  readonly values: Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
  /** Whether a flag wins over its variable, as under the name `etcdkit`. etcdctl refuses the two. */
  readonly flagsWin: boolean;
  /** ETCDCTL_* variables that the command reads itself. */
  readonly ownVariables: readonly string[];
  /** Name of the client in log lines; undefined for a client that logs nothing. */
  readonly loggerName: string | undefined;
  /**
   * The clients that the commands of a batch share; absent if the session creates its own clients.
   */
  readonly sharedClients?: SharedClients | undefined;
  /** The command line of that batch, whose global flags the command may have inherited. */
  readonly batchFlags?: CommandLine | undefined;
}

/** The options that all clients of a session have in common. */
interface SharedOptions extends Omit<InternalClientOptions, 'endpoints'> {
  /** Set for a read-only context. */
  readonly guard?: ReadOnlyGuard | undefined;
  /** Set if both a variable and a flag name the cluster. */
  readonly namedTwice?: NamedTwice | undefined;
}

/** The cluster that a login belongs to. The sessions that share the login share this too. */
interface LoginOwner {
  /** The parts of the login that go to no other cluster. */
  readonly bound: LoginParts;
  readonly includes: (endpoints: readonly string[]) => Promise<boolean>;
  /** How to give a login to the clusters that have not got this one. */
  readonly advice: Set<string>;
}

/** What the command line and the variables have said, apart from the values. */
interface Origins {
  readonly bound: LoginParts;
  readonly namedTwice?: NamedTwice | undefined;
  /** The variables whose login does not count. */
  readonly dropped?: readonly string[];
  /** The variables that do not count, because they are of another cluster than the flags name. */
  readonly foreign?: readonly string[];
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
  readonly #owner: LoginOwner;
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
    owner: LoginOwner,
    options: SessionOptions,
    context?: Context,
  ) {
    this.context = context;
    this.values = values;
    // The flags are declared in GLOBAL_FLAGS, so the values have these types.
    this.flags = values as unknown as GlobalValues;
    this.endpoints = endpoints;
    this.#shared = shared;
    this.#owner = owner;
    this.#options = options;
    this.#sharedClients = options.sharedClients;
  }

  /** @throws CommandFailure */
  static async open(options: SessionOptions): Promise<Session> {
    const { terminal } = options;
    const values = { ...options.values };
    const target = { flags: options.inheritedFlags, values, given: new Set(options.given) };
    const typed = options.given;
    const shell = options.flagsWin ? shellCluster(values, typed, terminal.environment) : undefined;
    const foreign = shell && !(await isShellCluster(shell, options)) ? shell.access : [];
    const unused = [...(shell?.address ?? []), ...foreign];
    const environment = Object.fromEntries(
      Object.entries(terminal.environment).filter(([name]) => !unused.includes(name)),
    );
    const overruled = options.flagsWin ? overruledVariables(environment, target) : [];
    if (options.flagsWin) takeShellLogin(environment, target);
    const known = [...options.ownVariables, ...overruled];
    applyEnvironment(environment, target, new ToolLogger(terminal), known);
    const dropped = namesContext(target) && !shell ? dropVariableLogin(target, typed) : [];
    const variables = new Set([...target.given].filter((name) => !typed.has(name)));
    return Session.#configured(options, target, {
      bound: boundParts(typed, variables),
      namedTwice: await namedTwice(options, target, variables),
      dropped,
      foreign,
    });
  }

  /**
   * Completes the flags from a context, a static pod and DNS, reads the TLS files, and asks for a
   * missing password. Nothing is connected yet.
   */
  static async #configured(
    options: SessionOptions,
    target: EnvironmentTarget,
    { bound, namedTwice, dropped = [], foreign = [] }: Origins,
  ): Promise<Session> {
    const { terminal } = options;
    const { values, given } = target;
    const { flags, context } = await complete(target, terminal);
    if (flags.debug) terminal.error(debugLines(values, options.inheritedFlags));
    const discovery = await discover(flags, terminal);
    const tls = await clientTls(flags, given, discovery.serverName);
    const anonymous: SharedOptions = {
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
    };
    let asked: Promise<CredentialOptions> | undefined;
    const login = () => (asked ??= authOptions(flags, terminal, context?.name));
    const { endpoints } = discovery;
    const callOptions = () => deadlineOf(flags);
    const advice = new Set<string>();
    if (context !== undefined && dropped.length > 0)
      advice.add(adviceForVariables(dropped, context.name));
    if (foreign.length > 0) advice.add(adviceForShell(endpoints, foreign));
    // If a variable has replaced the address, the comparison of the two names sees to the login.
    const lender = namedTwice ? undefined : await lenderOf(options, target, context);
    let withheld = NO_PARTS;
    if (lender !== undefined) {
      const { name, parts, ...access } = lender;
      const lent = async () => (parts.user ? login() : {});
      const cluster = { options: { ...anonymous, ...access }, login: lent, callOptions };
      if (!(await addressesOf(cluster)(endpoints))) {
        withheld = parts;
        advice.add(adviceForEndpoints(endpoints, name));
      }
    }
    const shared = withoutParts(
      { ...anonymous, ...(withheld.user ? {} : await login()) },
      withheld,
    );
    const owner = { bound, includes: ownAddresses({ ...shared, endpoints }, callOptions), advice };
    return new Session(values, endpoints, shared, owner, options, context?.settings);
  }

  /**
   * Creates a client, and logs in if the flags contain credentials.
   * @param endpoints default: all endpoints from the command line or from discovery. `context:NAME`
   *   stands for the endpoints, certificates and user of that context. For an address that the user
   *   has given as a second cluster, call {@link at} first.
   * @param exitCode exit code if the login fails
   * @throws CommandFailure
   */
  async client(
    endpoints: readonly string[] = this.endpoints,
    exitCode: number = ExitCode.BadConnection,
  ): Promise<Client> {
    const name = contextIn(endpoints);
    if (name !== undefined) return (await this.#ofContext(name)).client(undefined, exitCode);
    // Callers find these addresses in lists of members, settings and logs, also while the cluster
    // is down. A certificate is presented there, because a server cannot use what it learns of it.
    const shared = await this.#optionsAt(endpoints, { ...this.#owner.bound, certificate: false });
    return this.#open({ ...shared, endpoints }, exitCode);
  }

  /**
   * Returns the session for a second cluster, which a flag such as `--to` or `--from` names. That
   * session is closed together with this one.
   * @param flag the name of that flag, for the error message
   * @param place `context:NAME`, or endpoints as for {@link atEndpoints}; empty
   *   for this session's own cluster
   * @throws CommandFailure
   */
  async at(place: string, flag = '--to'): Promise<Session> {
    if (place === '') return this;
    const name = contextNameIn(place);
    if (name !== undefined) return this.#ofContext(name);
    if (!namesCluster(place)) {
      throw badArguments(`${flag} needs an endpoint (HOST:PORT) or context:NAME, not ${place}`);
    }
    return this.atEndpoints(place.split(','));
  }

  /**
   * Returns the session for addresses that the user has given beside the global flags. It has this
   * session's settings, but its login only if they are of the cluster that the login belongs to.
   */
  async atEndpoints(endpoints: readonly string[]): Promise<Session> {
    const name = contextIn(endpoints);
    if (name !== undefined) return this.#ofContext(name);
    const owner = this.#owner;
    const place = endpoints.join();
    const known = this.#others.get(place);
    if (known !== undefined) return known;
    const wanted = await this.#optionsAt(endpoints, owner.bound);
    const lacksLogin = wanted !== this.#shared || !hasPart(wanted, ALL_PARTS);
    if (lacksLogin && owner.bound.user && !endpoints.every((each) => isAmong(each, this.endpoints)))
      owner.advice.add(adviceForSecond(endpoints));
    // Without a login it does not matter whether the variable's address is the flag's cluster.
    const namedTwice = hasPart(wanted, owner.bound) ? wanted.namedTwice : undefined;
    const values = { ...this.values, endpoints };
    const session =
      this.#others.get(place) ??
      new Session(values, endpoints, { ...wanted, namedTwice }, owner, this.#options);
    this.#others.set(place, session);
    return session;
  }

  /** Whether the session has a password or a token that these addresses do not get. */
  async withholdsLogin(endpoints: readonly string[]): Promise<boolean> {
    const parts = { ...this.#owner.bound, certificate: false };
    return (await this.#optionsAt(endpoints, parts)) !== this.#shared;
  }

  /** Returns the options of a client, without these parts of the login if it is not theirs. */
  async #optionsAt(endpoints: readonly string[], parts: LoginParts): Promise<SharedOptions> {
    const shared = this.#shared;
    if (!hasPart(shared, parts) || (await this.#owner.includes(endpoints))) return shared;
    return withoutParts(shared, parts);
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
    const session = await Session.#configured(this.#options, target, { bound: ALL_PARTS });
    if (!hasPart(session.#shared, ALL_PARTS)) session.#owner.advice.add(adviceForContext(name));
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
    const { values, endpoints, context } = this;
    return new Session(values, endpoints, this.#shared, this.#owner, this.#options, context);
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
    access: Pick<InternalClientOptions, 'tls' | 'user' | 'password'>,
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
      // Every client of a command is made here, also those of `--to` and `--from`.
      const isDryRun = this.#options.values['dry-run'] === true;
      const guard = isDryRun
        ? new (await import('./dry-run-guard.js')).DryRunGuard()
        : wanted.guard;
      const options = { ...wanted, guard, endpoints: endpoints ?? wanted.endpoints };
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
    return rule === 'none' ? {} : deadlineOf(this.flags);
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

  /** Adds the connection diagnoses to a failure as its hint, and how to give a missing login. */
  async explained(failure: CommandFailure): Promise<CommandFailure> {
    const { exitCode, message, cause } = failure;
    const diagnoses = (await this.diagnoses(cause)).map(diagnosisText);
    const sessions = [this, ...this.#others.values()];
    const advice = new Set(sessions.flatMap((session) => [...session.#owner.advice]));
    const isAdvised = advice.size > 0 && (await import('./error-code.js')).mayLackLogin(cause);
    if (diagnoses.length === 0 && !isAdvised) return failure;
    const reasons = diagnoses.length > 0 ? diagnoses : (failure.hint ?? []);
    const hint = [reasons, isAdvised ? [...advice] : []].flat().join('\n');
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
  const context = namesContext(target)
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
  setByVariables: ReadonlySet<string>,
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
  const ofVariables = partsAmong(setByVariables);
  // As beside `--endpoints`, the certificate of a static pod serves for whatever address is given.
  const ofFlags = {
    user: !ofVariables.user,
    certificate: !ofVariables.certificate && flags.includes('context'),
  };
  return new NamedTwice(
    { names: variables.map(variableOf), endpoints: await endpointsOf(target) },
    { names: flags, endpoints: await endpointsOf(typed) },
    { ofVariables, ofFlags },
  );
}

/** Whether the typed address is of the shell's cluster, as far as that matters. */
async function isShellCluster(shell: ShellCluster, options: SessionOptions): Promise<boolean> {
  if (shell.access.length === 0) return true;
  const { terminal } = options;
  const target = { ...shell.flags, flags: GLOBAL_FLAGS };
  applyEnvironment(terminal.environment, target, silentLogger, []);
  const { flags } = await complete(target, terminal);
  const own = await discover(flags, terminal);
  const typed = await discover(options.values as unknown as GlobalValues, terminal);
  const includes = addressesOf({
    options: {
      endpoints: own.endpoints,
      tls: await clientTls(flags, target.given, own.serverName),
      dialTimeoutMillis: flags['dial-timeout'],
      environment: terminal.environment,
    },
    login: () => authOptions(flags, terminal, undefined),
    callOptions: () => deadlineOf(flags),
  });
  return contextIn(typed.endpoints) === undefined && includes(typed.endpoints);
}

/**
 * A command may take its login from a context or a batch, and yet have an address of its own. This
 * then returns the cluster that the login was given for, and which parts of it the command has.
 */
async function lenderOf(
  options: SessionOptions,
  { flags, values, given }: EnvironmentTarget,
  context: AppliedContext | undefined,
) {
  const { batchFlags: batch, terminal } = options;
  const supplied = [...(context?.supplied ?? [])];
  const isAddress = (name: string): boolean => ADDRESS_FLAGS.some((each) => each === name);
  if (supplied.some(isAddress)) return undefined;
  const inherited = [...(batch?.given ?? [])].filter((name) => values[name] === batch?.flags[name]);
  const leavesBatch =
    inherited.length > 0 &&
    [...(batch?.given ?? [])].some((name) => isAddress(name) || name === 'context') &&
    [...given].some((name) => isAddress(name) && !inherited.includes(name)) &&
    Object.values(partsAmong(new Set(inherited))).includes(true);
  const parts = partsAmong(new Set([...supplied, ...(leavesBatch ? inherited : [])]));
  if (!parts.user && !parts.certificate) return undefined;
  const target =
    batch && leavesBatch
      ? { flags, values: { ...batch.flags }, given: new Set(batch.given) }
      : (await import('./apply-context.js')).contextTarget(context?.name ?? '', values, options);
  const own = await complete(target, terminal);
  const { endpoints, serverName } = await discover(own.flags, terminal);
  const name = own.context ? `the context ${own.context.name}` : "the batch's cluster";
  return { name, parts, endpoints, tls: await clientTls(own.flags, target.given, serverName) };
}

/** Returns a test of whether endpoints are of the cluster that these options reach. */
function ownAddresses(
  { namedTwice, ...own }: SharedOptions & Endpoints,
  callOptions: () => CallOptions,
): LoginOwner['includes'] {
  let includes: LoginOwner['includes'] | undefined;
  return async (others) => {
    if (others.every((each) => isAmong(each, own.endpoints))) return true;
    // Until the two names are compared, it is not known which endpoints may get the login.
    const endpoints = (await namedTwice?.checked(own, callOptions)) ?? own.endpoints;
    includes ??= addressesOf({
      options: { ...own, endpoints },
      login: async () => own,
      callOptions,
    });
    return includes(others);
  };
}

/** Loads `OwnAddresses`, which few commands need. */
function addressesOf(cluster: KnownCluster): LoginOwner['includes'] {
  const addresses = import('../../client/own-addresses.js').then(
    ({ OwnAddresses }) => new OwnAddresses(cluster),
  );
  return async (endpoints) => (await addresses).include(endpoints);
}

function deadlineOf(flags: GlobalValues): CallOptions {
  return { deadlineMillis: nodeClock.monotonicMillis() + flags['command-timeout'] };
}

function namesContext({ values, given }: EnvironmentTarget): boolean {
  return given.has('context') || contextIn(values.endpoints as readonly string[]) !== undefined;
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
    terminal.error(withoutUrlSecrets(`${goLogTime()}INFO: [core] [${endpoint}] ${text}\n`));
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
  const { discoverEndpoints } = await import('../../client/srv-discovery.js');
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
