import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { diagnosesOf, errorText } from '../../../src/client/errors.js';
import { timeoutHeader } from '../../../src/client/transport/http2-connection.js';
import { percentDecode } from '../../../src/client/transport/status.js';
import { answer, type FakeGrpcServer, refuse } from '../../support/fake-grpc-server.js';
import { TEST_CERTIFICATE } from '../../support/test-certificate.js';
import { key, newClient, ok, RANGE, serve, serveInTurn } from './support.js';

describe('calls', () => {
  it('send gRPC headers, metadata and the deadline', async () => {
    let seen: IncomingHttpHeaders = {};
    const server = await serve((stream, headers) => {
      seen = headers;
      answer(stream, [RANGE]);
    });
    const client = newClient(server.endpoint);
    await client.ready();
    const deadlineMillis = client.deadlineIn(3_000);
    const response = await client.kv.range({ key }, { deadlineMillis, requireLeader: true });
    expect(response.count).toBe(7);
    expect(seen).toMatchObject({
      ':path': '/etcdserverpb.KV/Range',
      ':authority': server.endpoint,
      'content-type': 'application/grpc',
      te: 'trailers',
      'client-api-version': '3.7',
      hasleader: 'true',
    });
    expect(seen['grpc-timeout']).toMatch(/^[12]\d{6}u$/);
  });

  it('accept a message that arrives byte by byte', async () => {
    const server = await serve((stream) => {
      stream.respond({ ':status': 200 }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      for (const byte of [0, 0, 0, 0, RANGE.length, ...RANGE]) {
        stream.write(Buffer.from([byte]));
      }
      stream.end();
    });
    expect((await newClient(server.endpoint).kv.range({ key })).count).toBe(7);
  });

  it.each([
    [
      'a status in trailers',
      (s: ServerHttp2Stream) =>
        answer(s, [], { 'grpc-status': '5', 'grpc-message': 'not%20here%E2%80%A6' }),
      'rpc error: code = NotFound desc = not here…',
    ],
    [
      'a status without a response',
      (s: ServerHttp2Stream) => refuse(s, 7, 'etcdserver: permission denied'),
      'etcdserver: permission denied',
    ],
    [
      'an HTTP status',
      (s: ServerHttp2Stream) => s.respond({ ':status': 404 }, { endStream: true }),
      'rpc error: code = Unimplemented desc = unexpected HTTP status code received from server: 404',
    ],
    [
      'OK without a message',
      (s: ServerHttp2Stream) => answer(s, []),
      'rpc error: code = Internal desc = the server sent no response message',
    ],
    [
      'no status at all',
      (s: ServerHttp2Stream) => {
        s.respond({ ':status': 200 });
        s.end();
      },
      'rpc error: code = Internal desc = server closed the stream without sending trailers',
    ],
    [
      'a reset',
      (s: ServerHttp2Stream) => s.close(constants.NGHTTP2_ENHANCE_YOUR_CALM),
      'rpc error: code = ResourceExhausted desc = stream terminated by RST_STREAM with error code: ENHANCE_YOUR_CALM',
    ],
    [
      'a compressed message',
      (s: ServerHttp2Stream) => {
        s.respond({ ':status': 200 });
        s.write(Buffer.from([1, 0, 0, 0, 0]));
      },
      'rpc error: code = Internal desc = grpc: compressed flag set with identity or empty encoding',
    ],
    [
      'an invalid message',
      (s: ServerHttp2Stream) => answer(s, [Buffer.from([0x0a, 0x7f])]),
      /rpc error|decode|truncated|unexpected/i,
    ],
  ])('report %s', async (_name, handler, expected) => {
    const server = await serve(handler);
    const failure = await newClient(server.endpoint).kv.put({ key }).catch(errorText);
    expect(failure).toMatch(expected);
  });

  it('do not reset the stream of a rejected call, because servers close a connection after too many resets', async () => {
    const resets: number[] = [];
    const server = await serve((stream) => {
      stream.on('aborted', () => resets.push(stream.rstCode ?? 0));
      refuse(stream, 3, 'etcdserver: key is not provided');
    });
    const client = newClient(server.endpoint);
    for (let i = 0; i < 1500; i++) {
      expect(await client.kv.put({ key }).catch(errorText)).toBe('etcdserver: key is not provided');
    }
    expect(resets).toEqual([]);
    expect(server.sessions).toHaveLength(1);
  });

  it('end at the deadline and tell the server', async () => {
    let closed: (() => void) | undefined;
    const reset = new Promise<void>((resolve) => {
      closed = resolve;
    });
    const server = await serve((stream) => stream.on('close', () => closed?.()));
    const client = newClient(server.endpoint);
    await client.ready();
    const failure = await client.kv
      .range({ key }, { deadlineMillis: client.deadlineIn(150) })
      .catch((error: unknown) => error);
    expect(errorText(failure)).toBe('context deadline exceeded');
    expect(diagnosesOf(failure)).toMatchObject([{ layer: 'deadline', endpoint: server.endpoint }]);
    await reset;
  });

  it('end when the caller aborts', async () => {
    const abort = new AbortController();
    const server = await serve(() => abort.abort());
    const failure = newClient(server.endpoint).kv.range({ key }, { signal: abort.signal });
    expect(await failure.catch(errorText)).toBe('context canceled');
  });

  it('end when the client closes', async () => {
    const server = await serve(() => client.close());
    const client = newClient(server.endpoint);
    expect(await client.kv.range({ key }).catch(errorText)).toBe(
      'rpc error: code = Canceled desc = grpc: the client connection is closing',
    );
  });
});

describe('endpoints', () => {
  async function counting(): Promise<{ server: FakeGrpcServer; calls: () => number }> {
    return serveInTurn(ok);
  }

  it('are used in turn', async () => {
    const servers = [await counting(), await counting()];
    const client = new Client({ endpoints: servers.map(({ server }) => server.endpoint) });
    onTestFinished(() => client.close());
    await expect
      .poll(async () => {
        await client.kv.range({ key });
        return servers.every(({ calls }) => calls() > 0);
      })
      .toBe(true);
    const before = servers.map(({ calls }) => calls());
    for (let call = 0; call < 6; call++) {
      await client.kv.range({ key });
    }
    expect(servers.map(({ calls }, index) => calls() - (before[index] ?? 0))).toEqual([3, 3]);
  });

  it('are reconnected only when a call needs a connection', async () => {
    const server = await serve(ok);
    const changes: string[] = [];
    const client = newClient(server.endpoint, {
      onConnectionChange: ({ state }) => changes.push(state),
    });
    await client.kv.range({ key });
    server.sessions[0]?.close();
    await vi.waitFor(() => expect(changes).toEqual(['CONNECTING', 'READY', 'IDLE']));
    await sleep(150);
    expect(server.sessions.length).toBe(1);
    await client.kv.range({ key });
    expect(server.sessions.length).toBe(2);
  });

  it('are skipped while they are down, and used again when they are back', async () => {
    const [first, second] = [await counting(), await counting()];
    const client = new Client({ endpoints: [first.server.endpoint, second.server.endpoint] });
    onTestFinished(() => client.close());
    client.connect();
    await expect.poll(() => first.server.sessions.length + second.server.sessions.length).toBe(2);
    first.server.sessions[0]?.destroy();
    for (let call = 0; call < 4; call++) {
      expect((await client.kv.range({ key })).count).toBe(7);
    }
    await expect.poll(() => first.server.sessions.length).toBe(2);
    await expect
      .poll(async () => {
        await client.kv.range({ key });
        return first.calls() > 0;
      })
      .toBe(true);
  });
});

describe('TLS', () => {
  it('accepts a server with a trusted certificate, or any server if checks are disabled', async () => {
    const server = await serve(ok, { tls: true });
    const trusting = newClient(`https://${server.endpoint}`, { tls: { ca: TEST_CERTIFICATE } });
    expect((await trusting.kv.range({ key })).count).toBe(7);
    const careless = newClient(server.endpoint, { tls: { insecureSkipVerify: true } });
    expect((await careless.kv.range({ key })).count).toBe(7);
  });
});

describe('gRPC headers', () => {
  it.each([
    [0, '1u'],
    [1.5, '1500u'],
    [99_999, '99999000u'],
    [100_000, '100000m'],
    [200_000_000, '200000S'],
  ])('contain a timeout of %d ms as %s', (millis, text) => {
    expect(timeoutHeader(millis)).toBe(text);
  });

  it.each([
    ['plain', 'plain'],
    ['a%20b%', 'a b%'],
    ['%E2%80%A6', '…'],
    ['%zz', '%zz'],
  ])('contain %j for the message %j', (encoded, text) => {
    expect(percentDecode(encoded)).toBe(text);
  });
});
