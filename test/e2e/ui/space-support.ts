import { expect, onTestFinished } from 'vitest';
import type { Space } from '../../../src/cli/ui/page/api.js';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import DataDu from '../../../src/commands/data/du.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { runCommand } from '../../support/run-command.js';

const TXN_KEYS = 5000;

/** Starts a real etcd that runs until the test ends. */
export async function etcdForTest(...flags: string[]) {
  const etcd = await startRealEtcd({ flags: [`--max-txn-ops=${TXN_KEYS}`, ...flags] });
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  /** Writes the keys `PREFIX000000`, `PREFIX000001` and so on. */
  const fill = async (prefix: string, count: number, value: string): Promise<void> => {
    for (let first = 0; first < count; first += TXN_KEYS) {
      const success = Array.from({ length: Math.min(TXN_KEYS, count - first) }, (_, at) => {
        const key = Buffer.from(prefix + String(first + at).padStart(6, '0'));
        return operation.put({ key, value: Buffer.from(value) });
      });
      await client.kv.txn({ success });
    }
  };
  return { ...etcd, client, fill };
}

export interface Sizes {
  readonly keys: number;
  readonly live: number;
  readonly history: number;
}

/** Runs `data du`. Returns its rows by prefix or key, its total and the sizes of the file. */
export async function dataDu(source: string, ...argv: string[]) {
  const { stdout, stderr, exitCode } = await runCommand(DataDu, [
    `--from=${source}`,
    '-w',
    'json',
    ...argv,
  ]);
  expect(exitCode, stderr).toBe(0);
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const { total } = lines.pop();
  const sizesOf = (line: typeof total): Sizes => {
    const { keys, liveBytes, supersededBytes, deletedBytes } = line;
    return { keys, live: liveBytes, history: supersededBytes + deletedBytes };
  };
  const { fileBytes: bytes, usedBytes, compactedBytes } = total;
  return {
    rows: new Map<string, Sizes>(lines.map((line) => [line.prefix ?? line.key, sizesOf(line)])),
    total: sizesOf(total),
    file: { bytes, usedBytes, compactedBytes },
  };
}

export function sumOf(entries: Iterable<Sizes | Space['entries'][number]>): Sizes {
  const sum = { keys: 0, live: 0, history: 0 };
  for (const { keys, live, history = 0 } of entries) {
    sum.keys += keys;
    sum.live += live;
    sum.history += history;
  }
  return sum;
}
