import type { WorkloadName } from '../server/workloads.js';
import { CLUSTER_ROWS } from './cluster-rows.js';
import { FILE_ROWS } from './file-rows.js';
import { type Row, row } from './row.js';
import { SOURCE_ROWS } from './source-rows.js';

const INIT = 'cluster init a=127.0.0.1 --to out/c';
const CONTEXT = 'context set bench --endpoints $CLUSTER';

/** The uses that read no data. They show the cost of a start. */
const LOCAL_ROWS: readonly Row[] = [
  row('version'),
  row('bbolt version'),
  row('help get'),
  row('options'),
  row('completion bash'),
  row('dump-metrics'),
  row('link --dir out'),
  row(INIT),
  row('cert inspect out/c/members/a/server.crt', { before: `etcdkit ${INIT}` }),
  row('cert renew out/c', { before: `etcdkit ${INIT}` }),
  row(CONTEXT),
  row('context list', { before: `etcdkit ${CONTEXT}` }),
  row('context delete bench', { before: `etcdkit ${CONTEXT}` }),
];

/** In the order in which they run. */
export const ROWS: readonly Row[] = [...LOCAL_ROWS, ...SOURCE_ROWS, ...FILE_ROWS, ...CLUSTER_ROWS];

/** The commands that cannot be a row: another workload measures them, or there is a reason. */
export const WITHOUT_ROW: Readonly<
  Record<string, { readonly workload: WorkloadName } | { readonly reason: string }>
> = {
  serve: { workload: 'million' },
  'grpc-proxy start': { workload: 'ageing' },
  'gateway start': { reason: 'it forwards bytes until it is stopped, and knows no keys' },
  'check perf': { reason: 'it is a benchmark itself, with a fixed load for a minute' },
  'check datascale': { reason: 'it is a benchmark itself, with a fixed load' },
  'endpoint clients': { reason: 'etcd does not have the call, and the answer has no keys' },
  fault: { reason: 'it runs only inside exec, to which it sends one request' },
  'member promote': { reason: 'it needs a second member, and sends one request' },
  promote: { reason: 'it needs a standby of etcdkit, and waits for --quiet-time' },
  'delete-moved': { reason: 'it needs a standby of etcdkit that has been promoted' },
};
