import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import {
  AlarmRequest_AlarmAction as Action,
  PutRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { logLines, spawnEtcd } from '../support/etcd-process.js';
import { tempDir } from '../support/temp-dir.js';

const KEYS_PER_CALL = 128;
/** These calls write twice the heap's size in keys. */
const MAX_CALLS = 3000;

async function serve(directory: string, heapMebibytes: number) {
  const server = spawnEtcd(directory, ['--unsafe-no-fsync'], undefined, {
    NODE_OPTIONS: `--max-old-space-size=${heapMebibytes}`,
  });
  onTestFinished(async () => void (await server.kill('SIGKILL')));
  expect(await server.ready).toBe('serving');
  const client = new Client({ endpoints: [server.endpoint] });
  onTestFinished(() => client.close());
  return { server, client };
}

it('a server refuses writes before its keys outgrow the heap, and goes on with a larger one', async () => {
  const directory = await tempDir();
  const { server, client } = await serve(directory, 64);
  const keyOf = (call: number, at: number) => Buffer.from(`/${call}/${at}/`.padEnd(350, 'x'));
  const fill = async () => {
    for (let call = 0; call < MAX_CALLS; call++) {
      const success = Array.from({ length: KEYS_PER_CALL }, (_, at) => ({
        request: {
          $case: 'requestPut' as const,
          value: PutRequest.create({ key: keyOf(call, at) }),
        },
      }));
      await client.kv.txn({ success });
    }
  };
  await expect(fill()).rejects.toThrow('database space exceeded');
  expect((await client.kv.range({ key: keyOf(0, 0) })).count).toBe(1);
  const { code, stderr } = await server.kill('SIGTERM');
  expect(code).toBe('SIGTERM');
  expect(logLines(stderr)).toContainEqual(
    expect.objectContaining({
      msg: 'the key index nearly fills the heap; raising alarm',
      'heap-limit': '67 MB',
    }),
  );

  const larger = (await serve(directory, 256)).client;
  const { alarms } = await larger.maintenance.alarm({ action: Action.GET });
  expect(alarms).toHaveLength(1);
  await larger.maintenance.alarm({ ...alarms[0], action: Action.DEACTIVATE });
  await larger.kv.put({ key: Buffer.from('again') });
});
