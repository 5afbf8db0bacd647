import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatQuery } from '../../../src/cli/ui/page/query.js';
import { startUi, type Ui, uiForTest } from '../../support/ui.js';
import { PASSWORDS, type Scene, SECRET, startScene } from './scene.js';

let scene: Scene;
let ui: Ui;

beforeAll(async () => {
  scene = await startScene();
  ui = await startUi([scene.etcd.endpoint]);
});

afterAll(async () => {
  await ui.stop();
  await scene.stop();
});

/** Sends a request to the page's own port, whatever its headers say. */
function send(path: string, headers: Record<string, string> = {}, method = 'GET') {
  const options = { host: '127.0.0.1', port: new URL(ui.url).port, path, headers, method };
  return new Promise<{ status: unknown; policy: unknown; body: string }>((resolve, reject) => {
    request(options, (response) => {
      const { statusCode: status, headers } = response;
      const policy = headers['content-security-policy'];
      text(response).then((body) => resolve({ status, policy, body }), reject);
    })
      .on('error', reject)
      .end();
  });
}

const base = (): string => new URL(ui.url).pathname;

describe('the server of the page', () => {
  it('listens on loopback, with a new token each time', async () => {
    expect(ui.url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[\da-f]{48}\/$/);
    expect(new URL((await uiForTest(scene.etcd.endpoint)).url).pathname).not.toBe(base());
  });

  it.each(['', 'page.js', 'api/overview'])('guards /%s', async (path) => {
    const own = base() + path;
    const { host } = new URL(ui.url);
    const statusOf = async (...args: Parameters<typeof send>) => (await send(...args)).status;
    expect(await send(own)).toMatchObject({
      status: 200,
      policy: expect.stringMatching(/^default-src 'none'; script-src 'self'; style-src 'self';/),
    });
    for (const wrong of ['/', `/${'0'.repeat(48)}/`, base().slice(0, -2), `/x${base()}`]) {
      expect(await statusOf(wrong + path), wrong).toBe(403);
    }
    for (const name of ['example.com', 'localhost.example.com', `${host}@example.com`]) {
      expect(await statusOf(own, { host: name }), name).toBe(403);
    }
    for (const origin of ['http://example.com', 'http://127.0.0.1:1', 'null']) {
      expect(await statusOf(own, { origin }), origin).toBe(403);
    }
    expect(await statusOf(own, { 'sec-fetch-site': 'same-site' })).toBe(403);
    expect(await statusOf(own, {}, 'POST')).toBe(405);
    expect(await statusOf(own, { origin: `http://${host}` })).toBe(200);
    // Through a tunnel.
    expect(await statusOf(own, { host: 'localhost:8080' })).toBe(200);
  });

  it.each(['../../package.json', 'api/constructor', 'api/', 'index.html'])(
    'has nothing at %s',
    async (path) => expect((await send(base() + path)).status).toBe(404),
  );

  it.each([
    ['level', { rev: '-1' }, 'is not a revision'],
    ['point', { at: '1000' }, 'the last revision is 12, not 1000'],
    ['point', { at: 'some day' }, 'invalid time'],
    ['point', { at: '2999-01-01T00:00:00Z' }, 'in the future'],
    ['change', { key: SECRET, rev: '5' }, 'did not change this key'],
    ['changes', { before: 'x' }, 'is not a revision'],
  ] as const)('refuses %s with %j', async (path, query, message) => {
    await expect(ui.ask(path, query)).rejects.toThrow(message);
  });

  it('sends the contents of Secrets only with --show-secrets', async () => {
    const questions = [
      ['changes', { routine: '1' }],
      ['change', { key: SECRET, rev: '4' }],
      ['change', { key: SECRET, rev: '7', routine: '1' }],
      ['history', { key: SECRET }],
      ['value', { key: SECRET }],
      ['search', { q: 'password', past: '1' }],
      ['search', { q: PASSWORDS[1] }],
    ] as const;
    const contents = new RegExp(
      PASSWORDS.flatMap((each) => [each, btoa(each).slice(0, 12)]).join('|'),
    );
    const open = await uiForTest(scene.etcd.endpoint, '--show-secrets');
    for (const [path, query] of questions) {
      const name = `${path}?${formatQuery(query)}`;
      expect(JSON.stringify(await ui.ask(path, query)), name).not.toMatch(contents);
      expect(JSON.stringify(await open.ask(path, query)), name).toMatch(contents);
    }
    for (const q of [PASSWORDS[1], btoa(PASSWORDS[1])]) {
      expect((await ui.ask('search', { q })).matches).toEqual([]);
    }
  });

  it('keeps to --prefix, and ends with 0', async () => {
    const part = await startUi([scene.etcd.endpoint, '--prefix=/app/']);
    const answers = await Promise.allSettled([
      part.ask('value', { key: SECRET }),
      ...(['changes', 'activity', 'level', 'deleted', 'space'] as const).map((path) =>
        part.ask(path),
      ),
      part.ask('space', { history: '1' }),
      part.ask('search', { q: 'e' }),
    ]);
    expect(await part.stop()).toMatchObject({ exitCode: 0 });
    expect(answers.map(({ status }) => status).lastIndexOf('rejected')).toBe(0);
    expect(JSON.stringify(answers)).not.toContain('/registry');
  });
});
