import { Client } from '../../src/client/client.js';
import type { Figure } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import { inRounds, MEBIBYTE, type Reading } from '../harness/rounds.js';
import type { ServerProcess } from '../harness/server-process.js';
import { runTool } from '../harness/tool-process.js';

const PREFIX = '/registry/pods/';
const VALUE_BYTES = 2000;
const WRITERS = 200;
/** A prime. Steps of this size scatter the keys over the database, as a cluster's updates do. */
const STRIDE = 7919;

/** Lists `--keys` objects with etcd's Go client, as an API server does that meets a restarted member. */
export function listFigures(parts: BenchParts): Promise<Figure[]> {
  const title = `list of ${parts.options.keys.toLocaleString('en-US')} values`;
  return inRounds(parts, 'list', async (kind) => {
    const server = await parts.create(kind, 'list', ['--snapshot-count=1000']);
    try {
      await server.start();
      await fill(server, parts.options.keys);
      return [
        ...(await listAfterRestart(parts, server, `${title}, whole`, [])),
        ...(await listAfterRestart(parts, server, `${title}, streamed`, ['--stream'])),
      ];
    } finally {
      await parts.end(server);
    }
  });
}

async function fill({ port }: ServerProcess, keys: number): Promise<void> {
  const client = new Client({ endpoints: [`127.0.0.1:${port}`], environment: {} });
  const value = Buffer.alloc(VALUE_BYTES, 'v');
  let written = 0;
  const write = async (): Promise<void> => {
    while (written < keys) {
      const number = written++;
      await client.kv.put({ key: `${PREFIX}${(number * STRIDE) % keys}-${number}`, value });
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write)).finally(() => client.close());
}

async function listAfterRestart(
  parts: BenchParts,
  server: ServerProcess,
  title: string,
  flags: readonly string[],
): Promise<Reading[]> {
  await server.stop();
  await server.start();
  const connection = [`--endpoints=127.0.0.1:${server.port}`, '--command-timeout=5m'];
  const get = ['get', PREFIX, '--prefix', '--print-value-only', ...flags];
  const cpuBefore = server.cpuSeconds();
  const { seconds } = await runTool(parts.tool('etcd', 'etcdctl'), [...connection, ...get]);
  return [
    { title, unit: 's', value: seconds },
    { title: '  CPU time of the server', unit: 's', value: server.cpuSeconds() - cpuBefore },
    {
      title: '  its anonymous memory afterwards',
      unit: 'MiB',
      value: server.memory().anonymous / MEBIBYTE,
    },
  ];
}
