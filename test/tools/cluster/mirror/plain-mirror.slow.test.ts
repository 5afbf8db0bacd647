import { expect, it } from 'vitest';
import type { Clock } from '../../../../src/base/platform/time/clock.js';
import { operation } from '../../../../src/client/transactions.js';
import { GrpcCode, RpcError } from '../../../../src/protocol/proto/errors.js';
import type { PutRequest } from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../../src/protocol/proto/gen/mvccpb/kv.js';
import { Mirror, type MirrorOptions } from '../../../../src/tools/cluster/mirror/plain-mirror.js';
import { until } from '../../../support/until.js';
import { server } from './scene.js';

const clock: Pick<Clock, 'setTimer'> = {
  setTimer(_millis, run) {
    const immediate = setImmediate(run);
    return { cancel: () => clearImmediate(immediate) };
  },
};

/** Returns a mirror of one key. Its destination answers the first writes with `errors`. */
function mirrorWith(errors: Error[]) {
  const written: string[] = [];
  const kvs = [KeyValue.create({ key: Buffer.from('a/1'), value: Buffer.from('one') })];
  const answer = { header: { revision: 7 }, kvs, more: false };
  const source = { kv: { range: async () => answer } };
  const destination = {
    kv: {
      async put({ key, value }: PutRequest) {
        written.push(`${key}=${value}`);
        const error = errors.shift();
        if (error !== undefined) throw error;
      },
    },
  };
  const mirror = new Mirror({
    source: source as unknown as MirrorOptions['source'],
    destination: destination as unknown as MirrorOptions['destination'],
    prefix: Buffer.from('a/'),
    destinationPrefix: Buffer.from('b/'),
    maxTxnOps: 128,
    clock,
  });
  return { mirror, written };
}

it('repeats a write while the destination is unavailable', async () => {
  const lost = () => new RpcError(GrpcCode.Unavailable, 'the connection was closed');
  const { mirror, written } = mirrorWith([lost(), lost()]);
  expect(await mirror.copyKeys()).toBe(7);
  expect(written).toEqual(['b/1=one', 'b/1=one', 'b/1=one']);
  expect(mirror.copied).toBe(1);
});

it('ends if the destination refuses a write', async () => {
  const refusal = new RpcError(GrpcCode.PermissionDenied, 'etcdserver: permission denied');
  const { mirror } = mirrorWith([refusal]);
  await expect(mirror.copyKeys()).rejects.toBe(refusal);
});

it('writes a revision in parts if the destination refuses it whole', async () => {
  const [from, to] = [await server(), await server(['--max-txn-ops=4'])];
  const success = Array.from({ length: 10 }, (_, at) => operation.put({ key: `a/${at}` }));
  await from.client.kv.txn({ success });
  const prefix = Buffer.from('a/');
  const sides = { source: from.client, destination: to.client, prefix, destinationPrefix: prefix };
  const mirror = new Mirror({ ...sides, maxTxnOps: 128, clock });
  const ended = mirror.copyChanges(2).catch((error: unknown) => error);
  await until('all changes are copied', () => mirror.copied === 10);
  expect(await to.contents()).toEqual(await from.contents());
  from.client.close();
  expect(await ended).toBeInstanceOf(Error);
});
