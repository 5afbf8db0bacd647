import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import { type Figure, plainFigure } from '../figures/results.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';
import { benchKey } from '../load/requests.js';

const VALUE = Buffer.alloc(256, 'v');
const KEYS_PER_CALL = 125;
const WRITES_PER_SECOND = 5000;
const TICK_MILLIS = 10;

/**
 * Measures a standby of each kind of source: its first copy, relative to a snapshot and a restore
 * with the source's own tools, and its lag at a fixed rate of writes.
 */
export async function followFigures(parts: BenchParts): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const kind of parts.options.servers) {
    await parts.attempt(`${kind}, follow`, async () => {
      figures.push(...(await measure(parts, kind)));
    });
  }
  return figures;
}

async function measure(parts: BenchParts, kind: ServerKind): Promise<Figure[]> {
  const { options, create, end } = parts;
  const source = await create(kind, 'source');
  await source.start();
  const endpoint = `127.0.0.1:${source.port}`;
  using client = new Client({ endpoints: endpoint });
  for (let key = 0; key < options.manyKeys;) {
    const put = () => operation.put({ key: benchKey(key++), value: VALUE });
    await client.kv.txn({ success: Array.from({ length: KEYS_PER_CALL }, put) });
  }
  const restoreSeconds = await saveAndRestore(parts, kind, endpoint);
  const standby = await create('ours', 'standby', [`--follow=${endpoint}`]);
  const copySeconds = await standby.start();
  const { lags, rate } = await lagsUnderLoad(client, standby, options.seconds);
  await end(standby);
  await end(source);
  const figure = (title: string, unit: string, value: number): Figure =>
    plainFigure(
      { workload: 'follow', title, unit, target: undefined },
      new Map([['ours', [value]]]),
    );
  return [
    {
      ...figure(`first copy from ${kind}, over snapshot and restore`, 's', copySeconds),
      ratio: copySeconds / restoreSeconds,
      target: { most: 2 },
    },
    figure(`  longest lag at ${Math.round(rate)} writes/s`, 'ms', Math.max(...lags)),
  ];
}

async function saveAndRestore(
  parts: BenchParts,
  kind: ServerKind,
  endpoint: string,
): Promise<number> {
  const file = join(parts.directory, 'follow.db');
  const restored = join(parts.directory, 'follow.restored');
  const save = [`--endpoints=${endpoint}`, 'snapshot', 'save', file];
  const restore = ['snapshot', 'restore', file, `--data-dir=${restored}`];
  const saved = await runTool(parts.tool(kind, 'etcdctl'), save);
  const { seconds } = await runTool(parts.tool(kind, 'etcdutl'), restore);
  for (const path of [file, restored]) rmSync(path, { recursive: true });
  return saved.seconds + seconds;
}

/** A lag is the time from the source's response until the standby's watch has that revision. */
async function lagsUnderLoad(source: Client, standby: ServerProcess, seconds: number) {
  using client = new Client({ endpoints: `127.0.0.1:${standby.port}` });
  const watcher = client.watch.watch({ key: 'probe' });
  await watcher.established;
  const events = watcher[Symbol.asyncIterator]();
  const started = performance.now();
  const isOver = () => performance.now() - started > seconds * 1000;
  let answered = 0;
  const write = async (): Promise<void> => {
    const puts: Promise<unknown>[] = [];
    while (!isOver()) {
      const due = ((performance.now() - started) / 1000) * WRITES_PER_SECOND;
      while (puts.length < due) puts.push(source.put(benchKey(puts.length), VALUE));
      await sleep(TICK_MILLIS);
    }
    answered = (await Promise.all(puts)).length;
  };
  const lags: number[] = [];
  const probe = async (): Promise<void> => {
    while (!isOver()) {
      await source.put('probe', '');
      const written = performance.now();
      await events.next();
      lags.push(performance.now() - written);
      await sleep(TICK_MILLIS);
    }
  };
  await Promise.all([write(), probe()]);
  return { lags, rate: answered / ((performance.now() - started) / 1000) };
}
