import { Client, credentials } from '@grpc/grpc-js';
import { PutRequest, TxnRequest, TxnResponse } from '../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { benchKey } from './load/requests.js';
import { unaryCall } from './unary-call.js';

const VALUE_BYTES = 4096;
const VALUES_PER_CALL = 100;
/**
 * Number of keys to write, as a fraction of `--many-keys`. For a million, 250,000 keys are written,
 * and their values add up to a gigabyte.
 */
const SHARE_OF_KEYS = 0.25;

/**
 * Puts a gigabyte of values if `manyKeys` is a million. Half of each value is random, so the values
 * compress to about half their size.
 */
export async function fillGigabyte(port: number, manyKeys: number): Promise<void> {
  const keys = manyKeys * SHARE_OF_KEYS;
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const value = Buffer.alloc(VALUE_BYTES, 'a value that is easy to compress ');
  let state = 1;
  try {
    for (let key = 0; key < keys; ) {
      const success = Array.from({ length: VALUES_PER_CALL }, () => {
        for (let at = 0; at < VALUE_BYTES / 2; at += 4) {
          state = Math.imul(state, 0x2c9277b5) + 0xac564b05;
          value.writeInt32LE(state ^ (state >>> 15), at);
        }
        const put = PutRequest.create({ key: benchKey(key++), value: Buffer.from(value) });
        return { request: { $case: 'requestPut' as const, value: put } };
      });
      const request = Buffer.from(TxnRequest.encode(TxnRequest.create({ success })).finish());
      await unaryCall(client, '/etcdserverpb.KV/Txn', request, TxnResponse);
    }
  } finally {
    client.close();
  }
}
