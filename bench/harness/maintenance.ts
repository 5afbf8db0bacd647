import { once } from 'node:events';
import type { ClientReadableStream } from '@grpc/grpc-js';
import {
  CompactionRequest,
  MemberAddRequest,
  PutRequest,
  StatusResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { ServerProcess } from './server-process.js';
import { grpcClient, unaryCall } from './unary-call.js';

/** Long enough for a call that reads or writes a large database. */
const DEADLINE_MILLIS = 3_600_000;
const EMPTY = Buffer.alloc(0);
const IGNORED = { decode: (): void => {} };

/** The calls of an operator. */
export interface Maintenance {
  revision(): Promise<number>;
  /** The size that counts against the quota, in bytes. */
  size(): Promise<number>;
  /** Resolves when the old revisions are removed from the file. */
  compact(revision: number): Promise<void>;
  defragment(): Promise<void>;
  hashKv(): Promise<void>;
  addLearner(peerUrl: string): Promise<void>;
  putSmall(): Promise<void>;
  /** Begins a snapshot and reads no more than its start, until the connection is closed. */
  stallSnapshot(): Promise<void>;
  close(): void;
}

export function maintenanceOf({ port, access }: ServerProcess): Maintenance {
  const client = grpcClient(port, access);
  const call = (method: string, request: Uint8Array = EMPTY): Promise<void> =>
    unaryCall(client, `/etcdserverpb.${method}`, Buffer.from(request), IGNORED, DEADLINE_MILLIS);
  const status = () => unaryCall(client, '/etcdserverpb.Maintenance/Status', EMPTY, StatusResponse);
  let stalled: ClientReadableStream<Buffer> | undefined;
  return {
    revision: async () => (await status()).header?.revision ?? 0,
    size: async () => (await status()).dbSize,
    compact: (revision) =>
      call('KV/Compact', CompactionRequest.encode({ revision, physical: true }).finish()),
    defragment: () => call('Maintenance/Defragment'),
    hashKv: () => call('Maintenance/HashKV'),
    addLearner: (url) =>
      call(
        'Cluster/MemberAdd',
        MemberAddRequest.encode({ peerURLs: [url], isLearner: true }).finish(),
      ),
    putSmall: () =>
      call('KV/Put', PutRequest.encode(PutRequest.create({ key: Buffer.from('probe') })).finish()),
    async stallSnapshot() {
      const same = (bytes: Buffer): Buffer => bytes;
      stalled = client.makeServerStreamRequest(
        '/etcdserverpb.Maintenance/Snapshot',
        same,
        same,
        EMPTY,
      );
      await once(stalled, 'readable');
    },
    close() {
      // The cancellation is reported as an error.
      stalled?.once('error', () => {}).cancel();
      client.close();
    },
  };
}
