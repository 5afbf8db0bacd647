import { once } from 'node:events';
import { argumentBytes } from '../base/argument-bytes.js';
import { keyText } from '../base/bytes.js';
import { errorMessage } from '../base/errors.js';
import { valueFlag } from '../base/flags/declaration.js';
import { prefixRange } from '../base/key-range.js';
import { isLatest } from '../base/recovery-target.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { prefixFlag } from '../cli/args/grammar.js';
import { periodOf, sinceFlag, timeFlag } from '../cli/args/time-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import { CONNECTION_FLAGS } from '../cli/catalog/global-flags.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { callFailure, type Session } from '../cli/connection/session.js';
import { DECODE_FLAGS, decodeOptions } from '../cli/decoding/decode-flags.js';
import { connectionOptions } from '../cli/doctor/doctor-connection.js';
import { START_FLAGS } from '../cli/doctor/doctor-inputs.js';
import { prometheusFlags } from '../cli/doctor/prometheus-flags.js';
import { prometheusSource } from '../cli/doctor/prometheus-source.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { requireInferredKey } from '../cli/read/inferred-key.js';
import { withProgress } from '../cli/reading.js';
import { keyOrSource } from '../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { connectedRequest } from '../cli/sources/open-keys.js';
import { chosenState, FROM_FLAG, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { abortedBySignals } from '../cli/terminal/interruption.js';
import { Examiner, type Known } from '../cli/ui/examiner.js';
import { healthOfFacts } from '../cli/ui/health.js';
import { type NamedSources, namedSources, takeBackCommands } from '../cli/ui/named-sources.js';
import { type PageServer, servePage } from '../cli/ui/page-server.js';
import { failureOf, ReadProgress, routesOf, routesOfLogs } from '../cli/ui/routes.js';
import { ShownSource } from '../cli/ui/shown-source.js';
import { isUnanswered } from '../client/unanswered.js';
import { isEtcdError, RpcError } from '../protocol/proto/errors.js';
import { examineSource, kindOf } from '../tools/doctor/examination/examine-source.js';
import {
  type Past,
  readShownLogs,
  requirePast,
  type ShownLogs,
  withPast,
} from '../tools/doctor/examination/past.js';
import { Vitals } from '../tools/doctor/examination/vitals.js';
import type { TimeRange } from '../tools/doctor/slowness-facts.js';
import { type Source, withSource } from '../tools/sources/open/open-source.js';

const MAX_PORT = 65_535n;

const FLAGS = {
  port: valueFlag('uint', '0', 'port on 127.0.0.1 to listen on (default: a free one)'),
  prefix: { ...prefixFlag('read only the keys that begin with the key'), mayBeEmpty: false },
  ...FROM_FLAG,
  since: sinceFlag('begin with the changes and incidents after this time'),
  until: timeFlag('look for incidents up to this time'),
  log: START_FLAGS.log,
  ...prometheusFlags(),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  ...DECODE_FLAGS,
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
};

type Input = ParsedArguments<typeof FLAGS>;

/** What the page shows, and where it comes from. */
interface Shown extends NamedSources {
  readonly opened: Source;
  /** The warnings and notes that were printed while the source was opened. */
  readonly notices: readonly string[];
  readonly key: string;
  /** The fragment of the URL, which chooses the first view. */
  readonly view: string;
  readonly past: Past;
}

/** `ui`, which only etcdkit has: serves a read-only page for a browser. */
export default class Ui extends SourceCommand<typeof FLAGS> {
  static override summary = 'Serves a read-only web UI for history, keys, space and health';
  static override description =
    'Prints the URL of the web UI, and serves it until interrupted. The web UI shows a timeline of the changes with their diffs and the commands that revert them, the keys at any revision, a treemap of their sizes, and the findings of `doctor`. With --log or --prometheus it plots the slow requests and incidents in server logs or metrics; unless the command line also names a cluster or a source, it shows only these. Reads the cluster together with the backups and the data directory of its context, or else the sources of --from, and changes nothing. It listens only on 127.0.0.1. Anyone with the URL can read the keys. The contents of Kubernetes Secrets are not sent to the browser unless --show-secrets is set.';
  static override knownAs = [
    'web|gui|webui|browse|instaweb|dashboard',
    'mount [-r|--repo=DIR] => --from DIR',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'ui [options] [key]';
  static override examples = [
    '<%= config.bin %> ui',
    '<%= config.bin %> ui --from backup.db',
    '# On a server, for ssh -L 8080:127.0.0.1:8080\n<%= config.bin %> ui --kubeadm --port 8080',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  protected override async execute(input: Input): Promise<void> {
    const { flags } = input;
    const keys = await keyOrSource(input);
    const { key, rest } = keys;
    const [argument, surplus] = rest;
    const names = sourceNames(flags.from, argument);
    if (surplus !== undefined) throw badArguments('ui shows one source at a time');
    if (flags.port > MAX_PORT) throw badArguments(`--port must be at most ${MAX_PORT}`);
    const { since, until } = periodOf(flags);
    const period = { since: since?.millis, until: until?.millis };
    const format = this.requireFormat();
    const namesSource =
      names.length > 0 ||
      keys.isInferred ||
      ['context', ...CONNECTION_FLAGS].some((name) => input.given.has(name));
    const logs = await this.#readLogs(flags.log, period, namesSource || flags.prometheus !== '');
    const pastOf = async (session?: Session): Promise<Past> => ({
      logs,
      prometheus: await prometheusSource(
        this.parsedArguments,
        session?.context,
        period,
        this.terminal,
      ),
    });
    const namesPast = logs !== undefined || flags.prometheus !== '';
    if (namesPast && !namesSource) return this.#servePast(input, await pastOf());
    const changes = since ? `#/changes?from=${new Date(since.millis).toISOString()}` : '';
    const view = namesPast ? '#/health' : changes;
    const { terminal } = this;
    const state = chosenState(flags);
    if (names.length > 1 && !isLatest(state))
      throw badArguments('with several sources, choose the revision or time in the web UI');
    const { request } = await stateRequest(names, { terminal, flags, format }, { state: {} });
    const notices: string[] = [];
    const onNotice = (line: string): void => {
      notices.push(line);
      terminal.error(`${line}\n`);
    };
    const asked = {
      ...request,
      state,
      readsRevisions: false,
      readsChanges: isLatest({ ...state, timeline: undefined }),
      onNotice,
    };
    const locations = request ? [String(request.location), ...(request.others ?? [])] : [];
    await this.withSession(async (own) => {
      await requireInferredKey({ session: own, terminal }, { ...keys, isPrefix: true });
      const named = await namedSources(own, locations, input.given);
      const past = await pastOf(named.session);
      await withSource(await connectedRequest(this.readerOf(own), asked), (opened) =>
        this.#serve(input, { ...named, opened, notices, key, view, past }),
      );
    });
  }

  async #serve({ flags }: Input, shown: Shown): Promise<void> {
    const { session, locations, given, opened, notices, key, view, past } = shown;
    const { environment } = this.terminal;
    const prefix = argumentBytes(key);
    const progress = new ReadProgress();
    const openKeys = () => opened.keys({ scope: prefixRange(prefix), onProgress: progress.update });
    const keys = await this.reading('opening', openKeys);
    const source = new ShownSource({
      keys,
      reopen: keys.kind === 'cluster' ? openKeys : undefined,
      prefix: keyText(prefix),
      separator: keyText(argumentBytes(flags.separator)),
      decoding: await decodeOptions(flags),
    });
    const kind = await kindOf(opened, keys);
    const endpoints = kind === 'cluster' ? (locations[0]?.split(',') ?? session.endpoints) : [];
    await source
      .revisions()
      .catch((error: unknown) => this.#requireMember(session, endpoints, error));
    const describe = (error: unknown) => failureOf(opened.named(error), session);
    const timelineFlags = (): readonly string[] => {
      const timeline = opened.backup?.timeline;
      return timeline === undefined ? source.timelineFlags : [`--timeline=${timeline}`];
    };
    const takeBack = takeBackCommands(shown, kind, { flags, environment, timelineFlags });
    const cluster = await session.atEndpoints(endpoints);
    const connection = { session, flagNames: given, guesses: [] };
    const examine = (known: Known) => {
      // The clients of one examination are closed after it.
      const own = cluster.another();
      return examineSource(opened, kind, {
        ...known,
        ...connectionOptions(connection, [], this.terminal, own),
        endpoints,
        past,
        isPastNamed: past.logs !== undefined || flags.prometheus !== '',
        walDirectory: flags['wal-dir'],
        onProgress: progress.update,
      }).finally(() => own.close());
    };
    const vitals =
      kind !== 'cluster'
        ? undefined
        : new Vitals({
            endpoints,
            access: connectionOptions(connection, [], this.terminal, cluster).access,
            connect(endpoint) {
              const own = cluster.another();
              return { client: own.client([endpoint]), close: () => own.close() };
            },
            onReplaced: () => source.noteReplaced(),
          });
    try {
      await vitals?.start();
      const examiner = new Examiner(examine, source, vitals);
      const parts = { source, opened, kind, notices, progress, takeBack, examiner, vitals };
      const routes = routesOf({ ...parts, failureOf: describe });
      const server = await servePage({ port: Number(flags.port), routes, failureOf: describe });
      await this.#serveUntilInterrupted(server, view, keys.name);
    } finally {
      vitals?.close();
    }
  }

  async #readLogs(
    paths: readonly string[],
    period: TimeRange,
    hasOtherSources: boolean,
  ): Promise<ShownLogs | undefined> {
    if (paths.length === 0) return undefined;
    const { terminal } = this;
    return withProgress(terminal, this.requireFormat(), 'reading the server logs', (onProgress) =>
      readShownLogs({ paths, period, hasOtherSources, stdin: terminal.stdin, onProgress }),
    );
  }

  /** Serves a page that has only the view Health. */
  async #servePast({ flags }: Input, past: Past): Promise<void> {
    const first = await requirePast(past);
    // The page's first request need not wait for the same queries again.
    const unshown = past.prometheus ? [first] : [];
    const name = [...flags.log, past.prometheus?.url ?? []].flat().join(', ');
    const server = await servePage({
      port: Number(flags.port),
      routes: routesOfLogs(name, async () =>
        healthOfFacts(unshown.pop() ?? (await withPast(past))),
      ),
      failureOf: async (error) => ({ message: errorMessage(error) }),
    });
    await this.#serveUntilInterrupted(server, '', first.logs ? 'the server logs' : 'the metrics');
  }

  async #serveUntilInterrupted(server: PageServer, view: string, name: string): Promise<void> {
    await this.invocation.tuneForLongRun?.();
    try {
      const stopped = once(abortedBySignals(), 'abort');
      const url = server.url + view;
      await this.write(`${this.format === 'json' ? JSON.stringify({ url }) : url}\n`);
      this.terminal.error(`Open this URL to see ${name}, read-only. Ctrl-C stops it.\n`);
      await stopped;
    } finally {
      await server.close();
    }
  }

  /**
   * Decides whether the page starts although the keys cannot be read. It does if a member still
   * answers a status request: a cluster without a leader serves no keys, but the page can say what
   * is wrong with it.
   */
  async #requireMember(session: Session, endpoints: readonly string[], error: unknown) {
    if (isEtcdError(error, 'PermissionDenied')) {
      const hint = '--prefix names the keys that this user may read';
      throw new CommandFailure(ExitCode.Error, callFailure(error).message, { hint });
    }
    if (!(error instanceof RpcError && isUnanswered(error))) throw error;
    const client = await (await session.atEndpoints(endpoints)).client();
    await client.maintenance.status(session.deadline()).catch(() => Promise.reject(error));
    this.terminal.error(`Warning: the keys cannot be read now: ${callFailure(error).message}\n`);
  }
}
