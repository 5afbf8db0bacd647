import { once } from 'node:events';
import http from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { until } from '../../support/until.js';

const MEBIBYTE = 2 ** 20;

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startEtcd();
});
afterAll(() => etcd.stop());

const base64 = (text: string): string => Buffer.from(text).toString('base64');

const post = (path: string, body: string | object, init: RequestInit = {}): Promise<Response> =>
  fetch(`${etcd.url}/v3/${path}`, {
    method: 'POST',
    body: typeof body === 'string' ? body : JSON.stringify(body),
    ...init,
  });

const put = (key: string, value: string): Promise<Response> =>
  post('kv/put', { key: base64(key), value: base64(value) });

/** Opens a WebSocket and sends a message. */
async function open(path: string, message: object): Promise<WebSocket> {
  const socket = new WebSocket(`${etcd.url.replace('http', 'ws')}/v3/${path}`);
  await once(socket, 'open');
  socket.send(JSON.stringify(message));
  return socket;
}

describe('the JSON gateway', () => {
  it('ends a watch whose request is not JSON', async () => {
    const response = await post('watch', '{"create_request":');
    expect(response.status).toBe(400);
    const message = 'Failed to decode request: unexpected EOF';
    expect(JSON.parse(await response.text())).toEqual({ error: { code: 3, message } });
  });

  it('refuses a body over the limit before all of it has arrived', async () => {
    const request = http.request(`${etcd.url}/v3/kv/put`, { method: 'POST' });
    // The client keeps sending until it receives the response.
    const timer = setInterval(() => request.write(Buffer.alloc(MEBIBYTE, 'a')), 1);
    request.write('{"value":"');
    const [response] = (await once(request, 'response')) as [http.IncomingMessage];
    clearInterval(timer);
    expect(response.statusCode).toBe(429);
    let text = '';
    for await (const chunk of response) text += chunk;
    expect(JSON.parse(text).message).toMatch(/^etcdkit: the request is larger than \d+ bytes$/);
    request.destroy();
  });

  it('serves requests that offer HTTP/2', async () => {
    const request = http.request(`${etcd.url}/v3/kv/range`, {
      method: 'POST',
      headers: {
        Connection: 'Upgrade, HTTP2-Settings',
        Upgrade: 'h2c',
        'HTTP2-Settings': 'AAMAAABk',
      },
    });
    request.end(JSON.stringify({ key: base64('none') }));
    const [response] = (await once(request, 'response')) as [http.IncomingMessage];
    expect(response.statusCode).toBe(200);
    response.resume();
  });

  it('cancels the call of a client that has disconnected', async () => {
    const waiting = async (): Promise<string> => {
      const range = { key: base64('lock/'), range_end: base64('lock0'), count_only: true };
      return ((await (await post('kv/range', range)).json()) as { count?: string }).count ?? '0';
    };
    await post('lock/lock', { name: base64('lock') });
    const gone = new AbortController();
    const second = post('lock/lock', { name: base64('lock') }, { signal: gone.signal });
    await until('the second client waits', async () => (await waiting()) === '2');
    gone.abort();
    await expect(second).rejects.toThrow();
    await until('the key of that client is deleted', async () => (await waiting()) === '1');
  });

  it('answers 404 with --enable-grpc-gateway=false', async () => {
    const other = await startEtcd({ flags: ['--enable-grpc-gateway=false'] });
    try {
      const response = await fetch(`${other.url}/v3/kv/range`, { method: 'POST', body: '{}' });
      expect([response.status, await response.text()]).toEqual([404, '404 page not found\n']);
      const socket = new WebSocket(`${other.url.replace('http', 'ws')}/v3/watch`);
      const [error] = await once(socket, 'error');
      expect(String(error)).toContain('404');
    } finally {
      await other.stop();
    }
  });
});

describe('the JSON gateway over a WebSocket', () => {
  it('answers a single call and closes', async () => {
    const socket = await open('kv/put', { key: base64('a'), value: base64('1') });
    const closed = once(socket, 'close');
    const [message] = await once(socket, 'message');
    expect(Object.keys(JSON.parse(String(message)))).toEqual(['header']);
    expect((await closed)[0]).toBe(1000);
  });

  it('closes the connection of a client whose message is over the limit', async () => {
    const socket = await open('kv/put', { value: 'a'.repeat(5 * MEBIBYTE) });
    expect((await once(socket, 'close'))[0]).toBe(1009);
  });

  it('keeps the events for a client that does not read for a while', async () => {
    const create = { key: base64('slow/'), range_end: base64('slow0') };
    const socket = await open('watch', { create_request: create });
    await once(socket, 'message');
    socket.pause();
    const keys = Array.from({ length: 40 }, (_, at) => `slow/${String(at).padStart(3, '0')}`);
    for (const key of keys) expect((await put(key, 'x'.repeat(MEBIBYTE))).status).toBe(200);
    const seen: string[] = [];
    socket.on('message', (message) => {
      const { result } = JSON.parse(String(message)) as {
        result: { events: { kv: { key: string } }[] };
      };
      for (const { kv } of result.events) seen.push(Buffer.from(kv.key, 'base64').toString());
    });
    socket.resume();
    await until('all events have arrived', () => seen.length >= keys.length);
    expect(seen).toEqual(keys);
    socket.close();
  });

  it('ends a watch with an error when the server stops', async () => {
    const other = await startEtcd();
    const socket = new WebSocket(`${other.url.replace('http', 'ws')}/v3/watch`);
    await once(socket, 'open');
    socket.send(JSON.stringify({ create_request: { key: base64('a') } }));
    await once(socket, 'message');
    const messages: string[] = [];
    socket.on('message', (message) => messages.push(String(message)));
    const closed = once(socket, 'close');
    await other.stop();
    await closed;
    expect(JSON.parse(messages.at(-1) ?? '{}')).toMatchObject({ error: { code: 14 } });
  });
});
