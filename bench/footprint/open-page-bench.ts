import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../src/client/client.js';
import { startBrowser } from '../../test/support/browser.js';
import { type Figure, medianOf, plainFigure } from '../figures/results.js';
import { fillSettings, KEYS_PER_MEGABYTE } from '../harness/gigabyte.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';
import { withUi } from '../harness/ui-first-view.js';

const OPEN_MINUTES = 10;
/** Each poll of the page finds a new revision. More writes would only add noise. */
const WRITE_INTERVAL_MILLIS = 1000;

interface Spent {
  readonly cpuSeconds: number;
  readonly sentBytes: number;
}

/** Measures what etcd spends on the work that goes to `endpoint`. */
interface Meter {
  readonly endpoint: string;
  during(work: () => Promise<unknown>): Promise<Spent>;
}

/**
 * Compares what a real etcd spends on ten minutes of the view Health in Chromium, and on one
 * snapshot. The CPU time that a twin with the same data and writes spends meanwhile is subtracted.
 *
 * Opening the page counts once. After that the page repeats itself every two minutes, so a multiple
 * of two minutes can be scaled to ten. That scales the noise too: quote only the full ten minutes.
 */
export async function openPageFigures(parts: BenchParts): Promise<Figure[]> {
  const [server, twin] = await startTwins(parts);
  let sentBytes = 0;
  const relay = createServer({ noDelay: true }, (client) => {
    const etcd = connect({ port: server.port, host: '127.0.0.1', noDelay: true });
    etcd.on('data', ({ length }) => {
      sentBytes += length;
    });
    // The tools report a broken connection themselves.
    pipeline(client, etcd, client, () => {});
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const ownCpu = (): number => server.cpuSeconds() - twin.cpuSeconds();
  const meter: Meter = {
    endpoint: `127.0.0.1:${(relay.address() as AddressInfo).port}`,
    async during(work) {
      const [cpuBefore, sentBefore] = [ownCpu(), sentBytes];
      await work();
      return { cpuSeconds: ownCpu() - cpuBefore, sentBytes: sentBytes - sentBefore };
    },
  };
  try {
    // The page comes first, so that it does not pay for collecting the garbage of the snapshots.
    const page = await whileWriting([server, twin], () => costOfPage(parts, meter));
    const snapshot = await costOfSnapshot(parts, meter);
    const size = `${Math.round(snapshot.sentBytes / 1e6)} MB`;
    return [
      figure(`etcd's CPU time for a snapshot of ${size}`, 's', snapshot.cpuSeconds),
      figure('  for ten minutes of Health', 's', page.cpuSeconds, snapshot.cpuSeconds),
      figure('what etcd sends for that snapshot', 'MB', snapshot.sentBytes / 1e6),
      figure('  for ten minutes of Health', 'MB', page.sentBytes / 1e6, snapshot.sentBytes / 1e6),
    ];
  } finally {
    relay.close();
    for (const each of [server, twin]) await parts.end(each);
  }
}

async function startTwins(parts: BenchParts): Promise<[ServerProcess, ServerProcess]> {
  const server = await parts.create('etcd', 'open-page');
  const twin = await parts.create('etcd', 'open-page-twin');
  await server.start();
  await fillSettings(server.port, parts.options.megabytes * KEYS_PER_MEGABYTE);
  await server.stop();
  cpSync(server.dataDirectory, twin.dataDirectory, { recursive: true });
  await Promise.all([server.start(), twin.start()]);
  await parts.pause();
  return [server, twin];
}

async function whileWriting<Result>(
  servers: readonly ServerProcess[],
  work: () => Promise<Result>,
): Promise<Result> {
  const clients = servers.map(({ endpoint }) => new Client({ endpoints: endpoint }));
  let isWorking = true;
  const write = async (): Promise<void> => {
    for (; isWorking; await sleep(WRITE_INTERVAL_MILLIS))
      await Promise.all(clients.map((client) => client.put('/heartbeat', String(Date.now()))));
  };
  const working = work().finally(() => {
    isWorking = false;
  });
  try {
    return (await Promise.all([working, write()]))[0];
  } finally {
    for (const client of clients) client.close();
  }
}

async function costOfPage(parts: BenchParts, meter: Meter): Promise<Spent> {
  const minutes = Math.min(OPEN_MINUTES, parts.options.minutes);
  await using browser = await startBrowser();
  const page = await browser.newPage();
  const isLive = async (): Promise<void> => {
    await page.locator('#members').waitFor();
    await page.locator('.pulse.live').waitFor();
  };
  let open: Spent = { cpuSeconds: 0, sentBytes: 0 };
  const whole = await meter.during(() =>
    withUi(parts.tool('ours', 'etcdkit'), [`--endpoints=${meter.endpoint}`], {}, async (url) => {
      await page.goto(`${url}#/health`);
      await isLive();
      // A page that has stopped working would be cheap too.
      open = await meter.during(() => sleep(minutes * 60_000).then(isLive));
    }),
  );
  parts.progress(`open-page: ${JSON.stringify({ minutes, whole, open })}`);
  const unmeasured = OPEN_MINUTES / minutes - 1;
  return {
    cpuSeconds: whole.cpuSeconds + unmeasured * open.cpuSeconds,
    sentBytes: whole.sentBytes + unmeasured * open.sentBytes,
  };
}

async function costOfSnapshot(parts: BenchParts, meter: Meter): Promise<Spent> {
  const file = join(parts.directory, 'open-page.db');
  const words = [`--endpoints=${meter.endpoint}`, 'snapshot', 'save', file];
  const runs: Spent[] = [];
  while (runs.length < parts.options.runs) {
    runs.push(await meter.during(() => runTool(parts.tool('etcd', 'etcdctl'), words)));
    rmSync(file);
  }
  const median = (of: keyof Spent): number => medianOf(runs.map((run) => run[of])) ?? 0;
  return { cpuSeconds: median('cpuSeconds'), sentBytes: median('sentBytes') };
}

function figure(title: string, unit: string, value: number, ceiling?: number): Figure {
  const target = ceiling === undefined ? undefined : { ceiling };
  return plainFigure({ workload: 'open-page', title, unit, target }, new Map([['ours', [value]]]));
}
