/**
 * Runs `top` on a live cluster. It connects, starts a `ClusterMonitor`, and then either opens the
 * full-screen pages or prints one report.
 */

import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { type ClusterChoice, chooseCluster } from '../../client/one-cluster.js';
import { readMetrics } from '../../client/server-metrics.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import type { KeySource } from '../../tools/sources/source.js';
import { ClusterMonitor } from '../../tools/top/cluster-monitor.js';
import type { ConnectMember, MemberConnection } from '../../tools/top/member-probe.js';
import type { Session } from '../connection/session.js';
import type { Terminal } from '../terminal/terminal.js';
import type { App } from './app.js';
import { clientsPage } from './clients-page.js';
import { ClusterPage } from './cluster-page.js';
import type { Display } from './display.js';
import { ListingPage } from './listing-page.js';
import type { Page } from './page.js';
import { clusterRecord, clusterReport } from './reports.js';

/** What the pages and reports read from. */
interface OpenCluster {
  /** The user's endpoints, without those that serve another cluster. */
  readonly endpoints: readonly string[];
  /** A client that uses all of these endpoints. */
  readonly client: Client;
  readonly source: KeySource;
  readonly monitor: ClusterMonitor;
  readonly connect: ConnectMember;
  readonly callOptions: () => CallOptions;
}

/**
 * Runs `top` until the user quits, or prints one report if there is no terminal.
 * @param startsWithKeys whether the user asked for the keys below a prefix, and not for the members
 * @throws ShortfallError if a printed report is incomplete
 */
export async function showCluster(
  display: Display,
  session: Session,
  startsWithKeys: boolean,
): Promise<void> {
  const cluster = await openCluster(display, session);
  const app = display.newApp();
  try {
    if (app !== undefined) await showPages(display, app, cluster, startsWithKeys);
    else if (startsWithKeys) await display.printKeys(cluster.source);
    else await printState(display, cluster.monitor);
  } finally {
    cluster.monitor.close();
  }
}

async function openCluster(
  { options, separator }: Display,
  session: Session,
): Promise<OpenCluster> {
  const { endpoints, strayWarning } = await clusterOf(session);
  if (strayWarning !== undefined) options.terminal.error(`Warning: ${strayWarning}\n`);
  const client = await session.client(endpoints);
  // If no server answers, this call fails and the command exits with the reason.
  await client.maintenance.status(session.deadline());
  const callOptions = () => session.deadline();
  const connect = (endpoint: string) => connectMember(session, endpoint, options.terminal);
  // Serializable reads work without a leader, so the keys can be shown during an outage too.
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
    connect,
    callOptions,
    clock: nodeClock,
    separator,
  });
  return { endpoints, client, source, monitor, connect, callOptions };
}

/**
 * Chooses the cluster that most of the session's endpoints serve.
 * @throws ToolError if equally many endpoints serve different clusters
 */
async function clusterOf(session: Session): Promise<ClusterChoice> {
  const own = session.another();
  return chooseCluster({
    endpoints: session.endpoints,
    connect: (endpoint) => own.client([endpoint]),
    callOptions: () => own.deadline(),
    clock: nodeClock,
  }).finally(() => own.close());
}

/**
 * Connects to one member. The connection has a session of its own, so that it can be closed without
 * the others.
 */
async function connectMember(
  session: Session,
  endpoint: string,
  { environment }: Terminal,
): Promise<MemberConnection> {
  const own = session.another();
  try {
    const client = await own.client([endpoint]);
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

/** Shows the page of the members, from which the user can open the keys and the clients. */
async function showPages(
  display: Display,
  app: App,
  { endpoints, client, source, monitor, connect, callOptions }: OpenCluster,
  startsWithKeys: boolean,
): Promise<void> {
  const context = display.listingContext(app, source, () => undefined, client.watch);
  const memberEndpoints = (): readonly string[] => {
    const known = monitor.state().members.flatMap(({ endpoint }) => endpoint || []);
    return known.length === 0 ? endpoints : known;
  };
  const pages: Page[] = [
    new ClusterPage({
      monitor,
      navigation: app,
      browse: (prefix) => app.open(new ListingPage(context, prefix)),
      showClients: () =>
        app.open(
          clientsPage({ navigation: app, endpoints: memberEndpoints, connect, callOptions }),
        ),
    }),
  ];
  if (startsWithKeys) pages.push(new ListingPage(context, display.prefix));
  await display.run(app, pages);
}

/** Prints the state of the cluster once. A rate needs two samples, so this takes one interval. */
async function printState({ options }: Display, monitor: ClusterMonitor): Promise<void> {
  await monitor.sample();
  await new Promise<void>((resolve) => nodeClock.setTimer(options.flags.interval, resolve));
  await monitor.sample();
  const state = monitor.state();
  await options.write(options.format === 'json' ? clusterRecord(state) : clusterReport(state));
  const reason = monitor.whyIncomplete();
  if (reason !== undefined)
    requireNoShortfall([{ kind: 'unread', text: `the report is incomplete: ${reason}` }]);
}
