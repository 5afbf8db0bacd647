import { constants } from 'node:http2';
import { describe, expect, it } from 'vitest';
import { errorText } from '../../../src/client/errors.js';
import { answer, type FakeHandler, refuse } from '../../support/fake-grpc-server.js';
import { key, newClient, ok, PUT, RANGE, serve, serveInTurn } from './support.js';

const UNAVAILABLE = 14;

describe('retries', () => {
  it('repeat reads after Unavailable errors', async () => {
    const unavailable: FakeHandler = (stream) =>
      refuse(stream, UNAVAILABLE, 'etcdserver: leader changed');
    const { server, calls } = await serveInTurn(unavailable, unavailable, ok);
    expect((await newClient(server.endpoint).kv.range({ key })).count).toBe(7);
    expect(calls()).toBe(3);
  });

  it('do not repeat writes', async () => {
    const { server, calls } = await serveInTurn((stream) =>
      refuse(stream, UNAVAILABLE, 'etcdserver: no leader'),
    );
    expect(await newClient(server.endpoint).kv.put({ key }).catch(errorText)).toBe(
      'etcdserver: no leader',
    );
    expect(calls()).toBe(1);
  });

  it('do not repeat a write whose connection broke', async () => {
    const { server, calls } = await serveInTurn((stream) => stream.session?.destroy());
    expect(await newClient(server.endpoint).kv.put({ key }).catch(errorText)).toMatch(
      /^rpc error: code = Unavailable desc = /,
    );
    expect(calls()).toBe(1);
  });

  it('repeat even a write if the server did not process it', async () => {
    const refused: FakeHandler = (stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM);
    const { server, calls } = await serveInTurn(refused, (stream) => answer(stream, [PUT]));
    await newClient(server.endpoint).kv.put({ key });
    expect(calls()).toBe(2);
  });

  it('use a new connection after GOAWAY while open calls finish on the old one', async () => {
    let calls = 0;
    const server = await serve((stream) => {
      calls++;
      if (calls === 1) {
        stream.session?.goaway(constants.NGHTTP2_NO_ERROR);
      }
      setImmediate(() => answer(stream, [RANGE]));
    });
    const client = newClient(server.endpoint);
    await client.kv.range({ key });
    await client.kv.range({ key });
    expect(server.sessions).toHaveLength(2);
  });

  it('request a new token when the server rejects the old one', async () => {
    const tokens: unknown[] = [];
    let issued = 0;
    const server = await serve((stream, headers) => {
      if (headers[':path'] === '/etcdserverpb.Auth/Authenticate') {
        issued++;
        answer(stream, [Buffer.concat([Buffer.from([0x12, 2]), Buffer.from(`t${issued}`)])]);
        return;
      }
      tokens.push(headers.token);
      if (issued < 2) {
        refuse(stream, 16, 'etcdserver: invalid auth token');
      } else {
        answer(stream, [PUT]);
      }
    });
    await newClient(server.endpoint, { user: 'root', password: 'p' }).kv.put({ key });
    expect(tokens).toEqual(['t1', 't2']);
  });

  it('repeat a call that failed because users or roles have changed', async () => {
    const { server, calls } = await serveInTurn(
      (stream) => refuse(stream, 3, 'etcdserver: revision of auth store is old'),
      (stream) => answer(stream, [PUT]),
    );
    await newClient(server.endpoint).kv.put({ key });
    expect(calls()).toBe(2);
  });

  it('do not repeat calls whose configured token is rejected', async () => {
    const { server, calls } = await serveInTurn((stream) =>
      refuse(stream, 16, 'etcdserver: invalid auth token'),
    );
    const { kv } = newClient(server.endpoint, { token: 'jwt' });
    expect(await kv.put({ key }).catch(errorText)).toBe('etcdserver: invalid auth token');
    expect(calls()).toBe(1);
  });

  it('are logged for each failed attempt', async () => {
    const { server } = await serveInTurn((stream) => refuse(stream, UNAVAILABLE, 'x'), ok);
    const lines: unknown[] = [];
    const { silentLogger } = await import('../../../src/base/logger.js');
    const logger = {
      ...silentLogger,
      warn: (message: string, fields: unknown) => lines.push([message, fields]),
    };
    await newClient(server.endpoint, { logger }).kv.range({ key });
    expect(lines).toEqual([
      [
        'retrying of unary invoker failed',
        {
          target: `etcd-endpoints:///${server.endpoint}`,
          peer: server.endpoint,
          method: '/etcdserverpb.KV/Range',
          attempt: 0,
          error: 'rpc error: code = Unavailable desc = x',
        },
      ],
    ]);
  });
});
