import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { diagnosesOf } from '../../src/client/errors.js';
import { inProcessClient } from '../../src/server/in-process.js';
import { startPrivateServer } from '../../src/server/private-server.js';

describe('a private server', () => {
  it('passes large values intact in both directions, and shows its metrics', async () => {
    const server = await startPrivateServer();
    onTestFinished(() => server.stop());
    const values = Array.from({ length: 8 }, () => randomBytes(1_000_000));
    await Promise.all(values.map((value, at) => server.client.put(`key${at}`, value)));
    const read = await Promise.all(values.map((_, at) => server.client.get(`key${at}`)));
    expect(read.every((kv, at) => kv?.value.equals(values[at] as Buffer))).toBe(true);
    expect(await server.metrics()).toMatch(/^etcd_mvcc_put_total 8$/m);
  });

  it('is reported by its client if it closes the connection', async () => {
    const client = inProcessClient({ acceptRpc: (socket) => void socket.destroy() });
    onTestFinished(() => client.close());
    const error = await client.get('key', { timeoutMillis: 500 }).catch((failure) => failure);
    expect(diagnosesOf(error)[0]?.problem).toContain('connection closed');
  });
});
