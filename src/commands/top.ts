import { ReadStream } from 'node:tty';
import { type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { DECODE_FLAGS, decodeOptions } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { chosenKeys, prefixFlag } from '../cli/frame/args/grammar.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import type { Session } from '../cli/frame/connection/session.js';
import { undoneBySignals } from '../cli/frame/terminal/interruption.js';
import { type Terminal, withErrorOutput } from '../cli/frame/terminal/terminal.js';
import { namedSource } from '../cli/sources/named-source.js';
import { chosenState, LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames } from '../cli/sources/state-request.js';
import type { App } from '../cli/top/app.js';
import type { ListingContext } from '../cli/top/listing-page.js';
import type { Navigation, Page } from '../cli/top/page.js';
import { type ClusterChoice, chooseCluster } from '../client/one-cluster.js';
import { readMetrics } from '../client/server-metrics.js';
import type { WatchClient } from '../client/watch-client.js';
import type { MemberConnection } from '../tools/diagnose/top/member-probe.js';
import { isEndpoint } from '../tools/sources/endpoint-text.js';
import type { SourceRequest } from '../tools/sources/open/open-source.js';
import { requireNoBackups } from '../tools/sources/open/source-kind.js';
import { ALL_KEYS, type KeySource } from '../tools/sources/source.js';

const FLAGS = {
  interval: valueFlag('duration', '2s', 'time between two readings of a cluster'),
  prefix: prefixFlag('start with the keys that begin with the given one'),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  ...DECODE_FLAGS,
  ...LISTING_FLAGS,
};

type Values = FlagValues<typeof FLAGS>;

/** Minimum of `--interval`. It limits the load on the cluster. */
const MIN_INTERVAL_MILLIS = 500;
/** Time between two redraws of the screen while a file is being read. */
const PROGRESS_MILLIS = 250;

/** `top`, which only etcdkit has: shows a cluster and its keys in a full-screen terminal view. */
export default class Top extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows the members of a cluster, their load, and the keys';
  static override description =
    'Shows members, rates, latencies, sizes and the busiest prefixes, and goes from there to the clients, and to the keys with their values and history. With --from a snapshot, a backup, a database file, a data directory or a log it shows the keys in there. If the output is no terminal, prints the state once.';
  static override knownAs = ['htop|stats|dashboard|tui|slowlog|latency'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'top [options] [key]';
  static override examples = [
    '<%= config.bin %> top --endpoints 127.0.0.1:2379',
    '# The keys in a snapshot\n<%= config.bin %> top --from backup.db',
    '# For a script\n<%= config.bin %> top -w json | jq .members',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  #isFullScreen = false;
  #quietTerminal: Terminal | undefined;

  /**
   * Suppresses stderr while the full-screen view is active, because messages would corrupt the
   * display. This also hides the errors of calls that are interrupted when the program exits.
   */
  protected override get terminal(): Terminal {
    const { terminal } = this.invocation;
    const error = (content: string | Uint8Array): void => {
      if (!this.#isFullScreen) terminal.error(content);
    };
    this.#quietTerminal ??= withErrorOutput(terminal, error);
    return this.#quietTerminal;
  }

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { key, rest } = chosenKeys(input);
    const flags = { ...input.flags, prefix: key };
    const [name, ...others] = sourceNames(flags.from, rest[0]);
    const isFile = name !== undefined && !(await isEndpoint(nodeFs, name));
    if (rest.length > 1 || (others.length > 0 && !isFile)) {
      throw badArguments('top shows one source at a time');
    }
    if (flags.separator === '') throw badArguments('--separator must not be empty');
    if (flags.interval < MIN_INTERVAL_MILLIS) {
      const text = `--interval must be at least ${MIN_INTERVAL_MILLIS}ms`;
      throw badArguments(text);
    }
    const format = this.requireFormat();
    const state = chosenState(flags);
    if (isFile) {
      await this.#showFile(
        { ...namedSource(name, { terminal: this.terminal, flags, format, state }), others },
        flags,
      );
    } else {
      requireNoBackups(name ?? 'the cluster', state);
      await this.#showCluster(name, flags, key !== '' || input.given.has('prefix'));
    }
  }

  async #showFile(named: SourceRequest, flags: Values): Promise<void> {
    const app = await this.#newApp(flags);
    let progress: string | undefined;
    let drawnAt = 0;
    const onProgress = (read: number, total: number): void => {
      progress = read < total ? `reading... ${Math.floor((read / total) * 100)}%` : undefined;
      const now = nodeClock.monotonicMillis();
      if (now - drawnAt < PROGRESS_MILLIS) return;
      drawnAt = now;
      app?.redraw();
    };
    const work = async ([source]: readonly [KeySource]): Promise<void> => {
      if (app === undefined) {
        await this.#printKeys(source, flags);
      } else {
        const { ListingPage } = await import('../cli/top/listing-page.js');
        const context = await this.#listingContext(app, source, flags, () => progress);
        await this.#run(app, [new ListingPage(context, latin1(flags.prefix))]);
        this.#isFullScreen = false;
      }
    };
    await this.withKeys([named], ALL_KEYS, work, app && onProgress);
  }

  async #showCluster(name: string | undefined, flags: Values, startsWithKeys: boolean) {
    await this.withSession(async (own) => {
      const session = await own.at(name ?? '');
      const { endpoints, strayWarning } = await clusterOf(session);
      if (strayWarning !== undefined) this.terminal.error(`Warning: ${strayWarning}\n`);
      const client = await session.client(endpoints);
      // If no server answers, this call fails and the command exits with the reason.
      await client.maintenance.status(session.deadline());
      const { ClusterSource } = await import('../tools/sources/cluster-source.js');
      const { ClusterMonitor } = await import('../tools/diagnose/top/cluster-monitor.js');
      const callOptions = () => session.deadline();
      const source = new ClusterSource({
        client,
        name: endpoints.join(),
        callOptions,
        serializable: true,
      });
      const monitor = new ClusterMonitor({
        client,
        endpoints,
        strayWarning,
        connect: (endpoint) => this.#connect(session, endpoint),
        callOptions,
        clock: nodeClock,
        separator: latin1(flags.separator),
      });
      const app = await this.#newApp(flags);
      try {
        if (app !== undefined) {
          const { ClusterPage } = await import('../cli/top/cluster-page.js');
          const { ListingPage } = await import('../cli/top/listing-page.js');
          const context = await this.#listingContext(
            app,
            source,
            flags,
            () => undefined,
            client.watch,
          );
          const pageOf = (prefix: string) => new ListingPage(context, prefix);
          const browse = (prefix: string) => app.open(pageOf(prefix));
          const { clientsPage } = await import('../cli/top/clients-page.js');
          const showClients = () => {
            const known = () => monitor.state().members.flatMap(({ endpoint }) => endpoint || []);
            const members = () => (known().length === 0 ? endpoints : known());
            const connect = (endpoint: string) => this.#connect(session, endpoint);
            app.open(clientsPage({ navigation: app, endpoints: members, connect, callOptions }));
          };
          const pages: Page[] = [
            new ClusterPage({ monitor, navigation: app, browse, showClients }),
          ];
          if (startsWithKeys) pages.push(pageOf(latin1(flags.prefix)));
          await this.#run(app, pages);
        } else if (startsWithKeys) {
          await this.#printKeys(source, flags);
        } else {
          await monitor.sample();
          await new Promise<void>((resolve) => nodeClock.setTimer(flags.interval, resolve));
          await monitor.sample();
          const state = monitor.state();
          const { clusterRecord, clusterReport } = await import('../cli/top/reports.js');
          await this.write(this.#isJson() ? clusterRecord(state) : clusterReport(state));
          const gap = monitor.gap();
          if (gap !== undefined) {
            throw new CommandFailure(ExitCode.Error, `the report is incomplete: ${gap}`);
          }
        }
      } finally {
        monitor.close();
      }
    });
  }

  #isJson(): boolean {
    return this.requireFormat() === 'json';
  }

  /** Returns undefined if a full-screen view is not possible. The state is then printed once. */
  async #newApp(flags: Values): Promise<App | undefined> {
    const { outIsTerminal, environment } = this.terminal;
    if (outIsTerminal !== true || this.#isJson()) return undefined;
    const { stdin } = this.terminal;
    if (!(stdin instanceof ReadStream)) return undefined;
    if (environment.TERM === 'dumb') {
      this.terminal.error('This terminal (TERM=dumb) cannot show a live view.\n');
      return undefined;
    }
    const { App } = await import('../cli/top/app.js');
    return new App({
      input: stdin,
      output: process.stdout,
      hasColour: (environment.NO_COLOR ?? '') === '',
      intervalMillis: flags.interval,
      clock: nodeClock,
    });
  }

  async #run(app: App, pages: readonly Page[]): Promise<void> {
    this.#isFullScreen = true;
    await undoneBySignals((signal) => app.run(pages, signal));
  }

  async #listingContext(
    navigation: Navigation,
    source: KeySource,
    flags: Values,
    progress: () => string | undefined,
    watches?: WatchClient,
  ): Promise<ListingContext> {
    const decoding = await decodeOptions(flags);
    const separator = latin1(flags.separator);
    return { navigation, source, watches, ...decoding, separator, progress };
  }

  async #printKeys(source: KeySource, flags: Values): Promise<void> {
    const { KeyListing } = await import('../cli/top/key-listing.js');
    const { listingReport } = await import('../cli/top/reports.js');
    const prefix = latin1(flags.prefix);
    const listing = new KeyListing({ source, prefix, separator: latin1(flags.separator) });
    const format = this.#isJson() ? 'json' : 'simple';
    for await (const text of listingReport(listing, format)) await this.write(text);
  }

  /** Connects to one member. Uses a separate session, because each retry needs a new client. */
  async #connect(session: Session, endpoint: string): Promise<MemberConnection> {
    const own = session.another();
    try {
      const client = await own.client([endpoint]);
      const { environment } = this.terminal;
      const metrics = { endpoint, path: '/metrics', tls: session.tls, environment };
      return {
        client,
        readMetrics: (timeoutMillis) => readMetrics(metrics, timeoutMillis),
        close: () => own.close(),
      };
    } catch (error) {
      own.close();
      throw error;
    }
  }
}

/** @throws ToolError if equally many endpoints serve different clusters */
async function clusterOf(session: Session): Promise<ClusterChoice> {
  const own = session.another();
  return chooseCluster({
    endpoints: session.endpoints,
    connect: (endpoint) => own.client([endpoint]),
    callOptions: () => own.deadline(),
    clock: nodeClock,
  }).finally(() => own.close());
}

function latin1(text: string): string {
  return Buffer.from(text).toString('latin1');
}
