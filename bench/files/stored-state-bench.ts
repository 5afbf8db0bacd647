import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { Figure } from '../figures/results.js';
import { toolFigures } from '../figures/tool-figures.js';
import { fillGigabyte } from '../harness/gigabyte.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool, type ToolRun } from '../harness/tool-process.js';
import { unaryCall } from '../harness/unary-call.js';

const LEASE = { ID: 1n, TTL: 86_400 };
const SETUP = [
  'user add alice:secret',
  'role add app',
  'role grant-permission app read key',
  'user grant-role alice app',
];
const BASELINE = 'get key';
const COMMANDS = [
  'member list',
  'lease list',
  'lease timetolive 1 --keys',
  'alarm list',
  'auth status',
  'auth can-i alice read key',
  'user list',
  'user get alice',
  'role list',
  'role get app',
];
/** A command may cost as much as the baseline, and a tenth more for the noise. */
const TARGET = { most: 1.1 };

/**
 * Compares `member list --from` and its kin with `get --from` on a gigabyte: for a member that was
 * stopped, and for one that was killed with a write that only its WAL has.
 */
export async function storedStateFigures(parts: BenchParts): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const kind of parts.options.servers)
    await parts.attempt(
      `${kind}, stored-state`,
      async () => void figures.push(...(await ofServer(parts, kind))),
    );
  return figures;
}

async function ofServer(parts: BenchParts, kind: ServerKind): Promise<Figure[]> {
  const server = await parts.create(kind, 'stored-state', ['--backend-batch-interval=1h']);
  const send = (line: string) => etcdkit(parts, line, `--endpoints=127.0.0.1:${server.port}`);
  const data = join(server.directory, 'data');
  const program = kind === 'ours' ? 'etcdkit' : kind;
  await server.start();
  await fillGigabyte(server.port, parts.options.manyKeys);
  await grantLease(server.port);
  for (const line of [...SETUP, 'put key stored --lease=1']) await send(line);
  await server.stop();
  const stopped = await compare(parts, data, `stopped ${program}`);
  await server.start();
  await send('put key logged --lease=1');
  await server.kill();
  const killed = await compare(parts, data, `killed ${program}`);
  await parts.end(server);
  return [...stopped, ...killed];
}

async function compare(parts: BenchParts, data: string, member: string): Promise<Figure[]> {
  const runs = new Map([BASELINE, ...COMMANDS].map((line): [string, ToolRun[]] => [line, []]));
  // The commands take turns, so that a busy moment does not hit all runs of one of them.
  for (let round = 1; round <= parts.options.runs; round++) {
    parts.progress(`--from a ${member}: round ${round}`);
    for (const [line, done] of runs) done.push(await etcdkit(parts, line, `--from=${data}`));
  }
  const [baseline = [], ...others] = [...runs].map(([line, done]) =>
    toolFigures(
      { workload: 'stored-state', title: `${line}, ${member}`, target: undefined },
      new Map([['ours', done]]),
    ),
  );
  const beside = (figure: Figure, at: number): Figure => {
    const [own, base] = [figure.values.ours, baseline[at]?.values.ours];
    return { ...figure, target: TARGET, ratio: own && base && own / base };
  };
  return [...baseline, ...others.flatMap((figures) => figures.map(beside))];
}

function etcdkit({ tool }: BenchParts, line: string, flag: string): Promise<ToolRun> {
  return runTool(tool('ours', 'etcdkit'), [...line.split(' '), flag]);
}

/** `lease grant` cannot choose the id. */
async function grantLease(port: number): Promise<void> {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  try {
    const request = Buffer.from(LeaseGrantRequest.encode(LEASE).finish());
    await unaryCall(client, '/etcdserverpb.Lease/LeaseGrant', request, LeaseGrantResponse);
  } finally {
    client.close();
  }
}
