import { Client, credentials } from '@grpc/grpc-js';
import {
  PutRequest,
  TxnRequest,
  TxnResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { benchKey } from '../load/requests.js';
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
export function fillGigabyte(port: number, manyKeys: number): Promise<void> {
  const value = Buffer.alloc(VALUE_BYTES, 'a value that is easy to compress ');
  const random = randomNumbers();
  return fill(port, manyKeys * SHARE_OF_KEYS, (index) => {
    for (let at = 0; at < VALUE_BYTES / 2; at += 4) value.writeInt32LE(random(), at);
    return { key: benchKey(index), value: Buffer.from(value) };
  });
}

/** So many keys of {@link fillSettings} make a database of one megabyte. */
export const KEYS_PER_MEGABYTE = 500;

/** Puts JSON documents of almost 2 kB, which compress to about a seventh. */
export function fillSettings(port: number, keys: number): Promise<void> {
  const random = randomNumbers();
  const setting = (_: unknown, at: number) =>
    `{"name": "SETTING_${at}", "value": "${'0'.repeat(2 + 2 * (at % 5))}"}`;
  const text = `{"id": 0, "env": [${Array.from({ length: 45 }, setting).join(', ')}]}`;
  const template = Buffer.from(text);
  const digits = [...text.matchAll(/(?<="0*)0/g)].map(({ index }) => index);
  const hex = Buffer.from('0123456789abcdef');
  return fill(port, keys, (index) => {
    const value = Buffer.from(template);
    for (const at of digits) value[at] = hex[random() >>> 28] as number;
    return { key: Buffer.from(`/apps/team-${index % 50}/item-${index}`), value };
  });
}

function randomNumbers(): () => number {
  let state = 1;
  return () => {
    state = Math.imul(state, 0x2c9277b5) + 0xac564b05;
    return state ^ (state >>> 15);
  };
}

async function fill(
  port: number,
  keys: number,
  entryOf: (index: number) => Pick<PutRequest, 'key' | 'value'>,
): Promise<void> {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  try {
    for (let index = 0; index < keys;) {
      const success = Array.from({ length: VALUES_PER_CALL }, () => {
        const put = PutRequest.create(entryOf(index++));
        return { request: { $case: 'requestPut' as const, value: put } };
      });
      const request = Buffer.from(TxnRequest.encode(TxnRequest.create({ success })).finish());
      await unaryCall(client, '/etcdserverpb.KV/Txn', request, TxnResponse);
    }
  } finally {
    client.close();
  }
}
