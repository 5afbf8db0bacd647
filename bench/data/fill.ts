import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import type { RequestOp } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { ServerProcess } from '../harness/server-process.js';
import type { Step, Write } from './writes.js';

export const MAX_WRITES_PER_REVISION = 1000;
/** A transaction ends once it has so many bytes, well before etcd's limit of a request. */
const TRANSACTION_BYTES = 400_000;
const CALLS_AT_ONCE = 32;
const CALL_TIMEOUT_MILLIS = 600_000;
const LEASE_SECONDS = 86_400;

/** The flags of an etcd that is filled. It keeps its whole WAL, and a leader comes at once. */
export const FILL_FLAGS: readonly string[] = [
  '--unsafe-no-fsync',
  '--max-wals=0',
  `--max-txn-ops=${MAX_WRITES_PER_REVISION}`,
  '--heartbeat-interval=10',
  '--election-timeout=100',
];

/** Applies the steps in order, and returns the revision after them. */
export async function fill(
  server: ServerProcess,
  steps: readonly Step[],
  writesPerRevision: number,
): Promise<number> {
  using client = new Client({ endpoints: server.endpoint, callTimeoutMillis: CALL_TIMEOUT_MILLIS });
  for (const step of steps) {
    const calls = callsOf(step, writesPerRevision);
    const work = async (): Promise<void> => {
      for (const call of calls) await call(client);
    };
    await Promise.all(Array.from({ length: CALLS_AT_ONCE }, work));
  }
  const { header } = await client.kv.txn({});
  return header?.revision ?? 0;
}

type Call = (client: Client) => Promise<unknown>;

function* callsOf(step: Step, writesPerRevision: number): Generator<Call> {
  // A transaction may not write a key twice.
  const open = new Map<string, RequestOp>();
  let bytes = 0;
  const close = (): Call => {
    const success = [...open.values()];
    open.clear();
    bytes = 0;
    return (client) => client.kv.txn({ success });
  };
  for (const write of step) {
    if (write.kind === 'grant' || write.kind === 'delete-prefix' || writesPerRevision === 1) {
      yield (client) => send(client, write);
      continue;
    }
    const { key } = write;
    if (open.has(key) || open.size >= writesPerRevision || bytes >= TRANSACTION_BYTES)
      yield close();
    if (write.kind === 'delete') open.set(key, operation.deleteRange({ key }));
    else {
      open.set(key, operation.put({ key, value: write.value, lease: write.lease }));
      bytes += key.length + write.value.length;
    }
  }
  if (open.size > 0) yield close();
}

function send(client: Client, write: Write): Promise<unknown> {
  switch (write.kind) {
    case 'put':
      return client.put(write.key, write.value, { lease: write.lease });
    case 'delete':
      return client.delete(write.key);
    case 'delete-prefix':
      // Each prefix ends with a slash, after which the digit 0 comes.
      return client.kv.deleteRange({
        key: write.prefix,
        rangeEnd: `${write.prefix.slice(0, -1)}0`,
      });
    case 'grant':
      return client.lease.grant({ ID: write.lease, TTL: LEASE_SECONDS });
  }
}
