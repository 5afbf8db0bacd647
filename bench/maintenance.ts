import { Client } from '@grpc/grpc-js';
import {
  CompactionRequest,
  MemberAddRequest,
  PutRequest,
  StatusResponse,
} from '../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { ServerProcess } from './server-process.js';
import { clientCredentials, unaryCall } from './unary-call.js';

/** Long enough for a call that reads or writes a large database. */
const DEADLINE_MILLIS = 3_600_000;
const EMPTY = Buffer.alloc(0);
const IGNORED = { decode: (): void => {} };

/** The calls of an operator. */
export interface Maintenance {
  revision(): Promise<number>;
  /** Resolves when the old revisions are removed from the file. */
  compact(revision: number): Promise<void>;
  defragment(): Promise<void>;
  hashKv(): Promise<void>;
  addLearner(peerUrl: string): Promise<void>;
  putSmall(): Promise<void>;
  close(): void;
}

export function maintenanceOf({ port, access }: ServerProcess): Maintenance {
  const client = new Client(`127.0.0.1:${port}`, clientCredentials(access));
  const call = (method: string, request: Uint8Array = EMPTY): Promise<void> =>
    unaryCall(client, `/etcdserverpb.${method}`, Buffer.from(request), IGNORED, DEADLINE_MILLIS);
  return {
    async revision() {
      const method = '/etcdserverpb.Maintenance/Status';
      return (await unaryCall(client, method, EMPTY, StatusResponse)).header?.revision ?? 0;
    },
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
    close: () => client.close(),
  };
}
