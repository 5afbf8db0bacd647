/** How `doctor` reaches Prometheus, and where its credentials do not go. */

import { writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { hashSync } from '@node-rs/bcrypt';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import { TestAuthority } from '../../support/certificates.js';
import { serveHttp } from '../../support/http-server.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { startPrometheus } from '../../support/prometheus.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { backfill, doctor, PERIOD } from './backfill.js';

const SECRET = 'hunter2';

async function fileWith(text: string): Promise<string> {
  const path = join(await tempDir(), 'file');
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

async function serve(answer: (response: ServerResponse) => unknown) {
  const seen: (string | undefined)[] = [];
  const { url, close } = await serveHttp(({ headers }, response) => {
    seen.push(headers.authorization);
    answer(response);
    return true;
  });
  onTestFinished(close);
  return { url, seen };
}

it('reaches a Prometheus with a path prefix, its own CA and a login', async () => {
  const directory = await tempDir();
  const authority = new TestAuthority(directory);
  const { certFile, keyFile } = authority.issue('server');
  const password = `${SECRET}@/:é`;
  const web = await fileWith(
    JSON.stringify({
      tls_server_config: { cert_file: certFile, key_file: keyFile },
      basic_auth_users: { ann: hashSync(password, 4) },
    }),
  );
  const { port, stop } = await startPrometheus({
    storageDirectory: backfill(directory, [{ labels: 'instance="a"', id: 'a' }]),
    flags: [`--web.config.file=${web}`, '--web.route-prefix=/prom'],
  });
  onTestFinished(stop);
  const at = (login = '', path = '/prom/') =>
    `--prometheus=https://${login}127.0.0.1:${port}${path}`;
  const ca = `--prometheus-cacert=${authority.caFile}`;
  const file = `--prometheus-login-file=${await fileWith(`ann:${password}\r\n`)}`;
  const outcome = async (argv: string[], environment = {}) => {
    const { all, stderr, failures, history } = await doctor([...argv, ...PERIOD], environment);
    expect(all).not.toContain(SECRET);
    return history ? 'read' : stderr + failures;
  };
  expect(await outcome([at(), ca, file])).toBe('read');
  expect(await outcome([at(`ann:${encodeURIComponent(password)}@`, '/prom/graph'), ca])).toBe(
    'read',
  );
  expect(await outcome([at(), ca], { ETCDKIT_PROMETHEUS_LOGIN: `ann:${password}` })).toBe('read');
  expect(await outcome([at(), file])).toContain('add --prometheus-cacert');
  expect(await outcome([at(), ca])).toContain('401 ("Unauthorized"); add --prometheus-token');
  expect(await outcome([at(`ann:${SECRET}@`), ca])).toContain('it refuses the credentials');
  expect(await outcome([at('', ''), ca, file])).toContain('path prefix');
  expect(await outcome([at(`ann:1/${SECRET}@`)])).toContain('percent-encoded');
  expect(await outcome([at(), `--prometheus-token-file=${SECRET}`])).toContain('cannot be read');
  expect(await outcome([at(), '--prometheus-selector=a="b"} or up{'])).toContain('not a label');
});

it.each<[string, (response: ServerResponse) => unknown]>([
  ['does not follow redirects', (to) => to.writeHead(302, { location: `/in?as=${SECRET}` }).end()],
  ['who is ***', (to) => to.writeHead(400).end(JSON.stringify({ error: `who is ${SECRET}\x1b` }))],
  ['not from the Prometheus API', (to) => to.end('<html>')],
  ['not from the Prometheus API', (to) => to.end('{"data":{"result":[null]}}')],
  ['401 ("no org id"): it needs a tenant', (to) => to.writeHead(401).end('no org id\n')],
  ['403 ("*** is old")', (to) => to.writeHead(403).end(`${SECRET} is old`)],
  ['exceeds 16 MB', (to) => to.end(Buffer.alloc(17e6))],
])('a useless answer is an incomplete examination: %s', async (text, answer) => {
  const { url, seen } = await serve(answer);
  const result = await doctor([`--prometheus=${url}`], { ETCDKIT_PROMETHEUS_TOKEN: SECRET });
  expect(result.stdout).toContain(text);
  expect(result.stdout).not.toContain('\x1b');
  expect(result.all).not.toContain(SECRET);
  expect([result.exitCode, seen]).toEqual([1, [`Bearer ${SECRET}`]]);
});

it.each(['--promethus', '-prometheus'])('the error about %s has no password', async (flag) => {
  const { stderr } = await runLine('etcdkit', ['doctor', `${flag}=http://ann:${SECRET}@127.0.0.1`]);
  expect(`${stderr}`).toContain('***@');
  expect(`${stderr}`).not.toContain(SECRET);
});

it('gives up on a reply that does not end', async () => {
  const { url } = await serve((response) => response.write('{'));
  const { stdout } = await doctor([`--prometheus=${url}`, '--command-timeout=100ms']);
  expect(stdout).toContain('no answer within 0.1 s');
});

it("a context's token goes only to its Prometheus, whose failure ends nothing", async () => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const down = (response: ServerResponse) => response.writeHead(503).end();
  const [own, other] = [await serve(down), await serve(down)];
  const file = `--contexts-file=${join(await tempDir(), 'contexts.yaml')}`;
  const set = (...argv: string[]) => runLine('etcdkit', ['context', 'set', 'prod', file, ...argv]);
  const list = async () =>
    `${(await runLine('etcdkit', ['context', 'list', '-wjson', file])).stdout}`;
  const token = `--prometheus-token-file=${await fileWith(`${SECRET}\n`)}`;
  await set(`--endpoints=${etcd.endpoint}`, `--prometheus=${own.url}`, token);
  const argv = ['--context=prod', file, PATIENT_COMMAND];
  const [{ servers, failures }] = await Promise.all([
    doctor(argv),
    doctor([...argv, `--prometheus=${other.url}`]),
  ]);
  expect(servers?.[0]?.status).toBeDefined();
  expect(failures).toEqual([`Prometheus at ${own.url}: HTTP status 503`]);
  expect([own.seen, other.seen]).toEqual([[`Bearer ${SECRET}`], [undefined]]);

  const refused = await set(`--prometheus=${own.url.replace('//', `//ann:${SECRET}@`)}`);
  expect(`${refused.stderr}`).toContain('without a login');
  expect(refused.stderr + (await list())).not.toContain(SECRET);
  expect(await list()).toContain('prometheus_token_file');
  await set(`--prometheus=${other.url}`);
  expect(await list()).not.toContain('prometheus_token_file');
});
