/** No report has the contents of a Kubernetes Secret, and what is left out cannot be imported. */

import { createCipheriv } from 'node:crypto';
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { diff, history, openSource } from '../../../src/tools.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { cborSecret, jsonSecret, protobufSecret, reveals } from '../../support/stored-secrets.js';
import { uiForTest } from '../../support/ui.js';

/** Every password begins with this. */
const WORD = 'hunter2-';
const SECRETS = '/registry/secrets/shop/';
const SETTINGS = '/registry/configmaps/shop/settings';
const AT_REST_KEY = Buffer.alloc(32, 7);

function encrypted(plain: Buffer): Buffer {
  const iv = Buffer.alloc(16, 1);
  const cipher = createCipheriv('aes-256-cbc', AT_REST_KEY, iv);
  const prefix = Buffer.from('k8s:enc:aescbc:v1:key1:');
  return Buffer.concat([prefix, iv, cipher.update(plain), cipher.final()]);
}

function contents(version: string): [string, Buffer][] {
  const password = WORD + version;
  const metadata = { name: 'settings', namespace: 'shop' };
  const settings = jsonObject('v1', 'ConfigMap', { metadata, data: { colour: `teal-${version}` } });
  return [
    [`${SECRETS}protobuf`, protobufSecret('protobuf', password)],
    [`${SECRETS}json`, jsonSecret('json', password)],
    [`${SECRETS}cbor`, cborSecret('cbor', password)],
    [`${SECRETS}cut`, protobufSecret('cut', password).subarray(0, -14)],
    [`${SECRETS}zeroed`, protobufSecret('zeroed', password).fill(0, 0, 32)],
    [`${SECRETS}headless`, jsonSecret('headless', password).subarray(30)],
    [`${SECRETS}short`, Buffer.from(password)],
    [`${SECRETS}sealed`, encrypted(protobufSecret('sealed', password))],
    ['/copies/json', jsonSecret('json', password)],
    [SETTINGS, encrypted(Buffer.from(settings))],
    ['/app/secrets/prod/db', Buffer.from(`plain-${version}`)],
  ];
}

describe.skipIf(!hasRealEtcd)('Kubernetes Secrets', () => {
  let etcd: RealEtcd;
  let client: Client;
  let directory: string;
  let keys: string;
  /** The revision at which every key has its old value. */
  let old: number;

  async function run(line: string, options: Parameters<typeof runLine>[2] = {}) {
    const words = line.split(' ').map((word) => (word === "''" ? '' : word));
    if (!/^(wal|dump-logs|exec)|--from/.test(line)) words.push(`--endpoints=${etcd.endpoint}`);
    const { stdout, stderr, exitCode } = await runLine('etcdkit', words, options);
    return { stdout: `${stdout}`, stderr: `${stderr}`, text: `${stdout}${stderr}`, exitCode };
  }

  const revision = (): number =>
    JSON.parse(`${etcd.ctl(['get', '/', '-w', 'json'])}`).header.revision;

  beforeAll(async () => {
    etcd = await startRealEtcd();
    client = new Client({ endpoints: [etcd.endpoint] });
    directory = await mkdtemp(join(tmpdir(), 'secret-values-'));
    const providers = [{ aescbc: { keys: [{ name: 'key1', secret: btoa(`${AT_REST_KEY}`) }] } }];
    const resources = [{ resources: ['secrets', 'configmaps'], providers }];
    const config = join(directory, 'keys.json');
    await writeFile(config, jsonObject('v1', 'EncryptionConfiguration', { resources }));
    keys = `--encryption-provider-config=${config}`;
    const decoder = '#!/bin/sh\nwhile read -r entry; do echo "OK|read"; done\n';
    await writeFile(join(directory, 'decoder'), decoder, { mode: 0o700 });
    const namespace = jsonObject('v1', 'Namespace', { metadata: { name: 'shop', uid: 'shop' } });
    await client.put('/registry/namespaces/shop', namespace);
    for (const [key, value] of contents('old')) await client.put(key, value);
    await client.put(`${SECRETS}gone`, jsonSecret('gone', `${WORD}gone`));
    old = revision();
    for (const [key, value] of contents('new')) await client.put(key, value);
    await client.delete(`${SECRETS}gone`);
    // A comparison that fails, and a Secret in the branch that was not taken.
    const quoted = (word: string) => JSON.stringify(`${jsonSecret('json', WORD + word)}`);
    const key = `${SECRETS}json`;
    etcd.ctl(
      ['txn'],
      `value("${key}") = ${quoted('compared')}\n\nput ${key} ${quoted('untaken')}\n\nput /tried 1\n\n`,
    );
  });

  afterAll(async () => {
    await client?.close();
    await etcd?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  const RECORDS = ['simple', 'json', 'jsonl', 'yaml'];
  /** Each line, its formats, and whether it has values to show in all of them. */
  const REPORTS: [string, string[], boolean][] = [
    ['diff --rev=OLD', RECORDS, true],
    ['diff --rev=OLD --summary', RECORDS, false],
    ['history / --prefix', RECORDS, true],
    ['history / --prefix --fields', RECORDS, true],
    ['history / --prefix --actions', RECORDS, false],
    [`history ${SECRETS}short`, RECORDS, true],
    ['grep . --history', RECORDS, true],
    ['wal grep / --prefix --from=DIR --full', [...RECORDS, 'k8s'], true],
    ['wal grep / --prefix --from=DIR --fields', ['simple'], true],
    ['dump-logs DIR', [...RECORDS, 'k8s'], true],
    ['dump-logs DIR --full --outcomes', ['simple'], true],
    ['dump-logs DIR --stream-decoder=DECODER', ['simple'], true],
    ['dump-logs DIR --summary', ['simple'], true],
  ];

  it.each(REPORTS)('are in no format of %s, unless asked for', async (line, formats, hasValues) => {
    for (const format of formats) {
      const whole = `${line.replace('OLD', `${old}`).replace('DIR', etcd.dataDir).replace('DECODER', join(directory, 'decoder'))} ${keys} -w ${format}`;
      for (const outIsTerminal of format === 'simple' ? [false, true] : [false]) {
        const { stdout, text, exitCode } = await run(whole, { outIsTerminal });
        expect(stdout, text).not.toBe('');
        expect(exitCode, text).toBe(line.startsWith('diff') ? 1 : 0);
        expect(reveals(text, WORD), `${whole}\n${text}`).toBe(false);
      }
      if (hasValues)
        expect(reveals((await run(`${whole} --show-secrets`)).stdout, WORD), whole).toBe(true);
    }
  });

  it('are in the text of etcd-dump-logs, as in that of the real one', async () => {
    const { stdout } = await runLine('etcd-dump-logs', [etcd.dataDir]);
    expect(reveals(`${stdout}`, WORD)).toBe(true);
  });

  it('are hidden together with the hashes of passwords', async () => {
    etcd.ctl(['user', 'add', 'ann:word']);
    for (const line of ['dump-logs', 'wal grep --kind=auth_user_add']) {
      const hashIn = async (flag: string) =>
        /hashedPassword:"(.*?)"/.exec((await run(`${line} ${etcd.dataDir}${flag}`)).stdout)?.[1];
      expect(await hashIn(''), line).toBe('<value removed>');
      expect(atob((await hashIn(' --show-secrets')) ?? ''), line).toMatch(/^\$2a\$/);
    }
  });

  it('are in no plan and no listing', async () => {
    const last = revision();
    const lines = [
      `revert --rev=${old + 1}..${last} --dry-run --kubeconfig=none ${keys}`,
      `undelete ${SECRETS}gone --dry-run --kubeconfig=none ${keys}`,
      `cp ${SECRETS}json /copies/other --dry-run`,
      `mv /copies/json ${SECRETS}cbor --dry-run`,
      `ls ${SECRETS}`,
      `edit ${SECRETS}headless`,
    ];
    for (const line of lines) {
      for (const options of ['-w json', '-w simple']) {
        const environment = { EDITOR: 'false' };
        const { text } = await run(`${line} ${options}`, { outIsTerminal: true, environment });
        expect(text).not.toMatch(/unknown (flag|command)/);
        expect(reveals(text, WORD), text).toBe(false);
      }
    }
    expect((await run(`edit ${SECRETS}headless`)).stderr).toContain('needs --show-secrets');
  });

  it.each([[[]], [['--summary']], [['--show-secrets']]])('wal follow %j', async (flags) => {
    const argv = ['wal', 'follow', etcd.dataDir, '--start-index=1', ...flags];
    const { child, done, until } = startBinary('etcdkit', argv);
    onTestFinished(() => void child.kill());
    await until(flags[0] === '--summary' ? 'secret/gone' : '/tried');
    child.kill('SIGINT');
    expect(reveals(`${(await done).stdout}`, WORD)).toBe(flags[0] === '--show-secrets');
  });

  it('do not reach the browser', async () => {
    const ui = await uiForTest(`--endpoints=${etcd.endpoint}`, keys);
    for (const [key] of contents('new')) {
      const answer = JSON.stringify(await ui.ask('value', { key }));
      expect(answer).toContain('"text"');
      expect(reveals(answer, WORD), answer).toBe(false);
    }
    expect(reveals(JSON.stringify(await ui.ask('changes')), WORD)).toBe(false);
  });

  it('hide no other value, and no other decrypted object', async () => {
    expect((await run(`diff ${SETTINGS} --rev=${old} ${keys}`)).stdout).toContain('teal-new');
    const { stdout } = await run(`diff --rev=${old} -w jsonl`);
    const sides = new Map(
      stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line))
        .map(({ key, after }) => [key, after]),
    );
    expect(sides.get('/app/secrets/prod/db').value).toBe('plain-new');
    expect(atob(sides.get(`${SECRETS}sealed`).value)).toMatch(/^k8s:enc:/);
    expect(sides.get(`${SECRETS}short`)).toMatchObject({
      value: '<hidden, 11 bytes>',
      value_encoding: 'hidden',
    });
  });

  it('are printed by get, as they are stored', async () => {
    const formats = ['simple', 'json', 'jsonl', 'csv', 'raw', 'yaml --hex', 'simple --hex'];
    for (const format of [...formats, 'simple --value-encoding=text']) {
      const { stdout } = await run(`get ${SECRETS}json -w ${format}`);
      expect(reveals(stdout.replaceAll('\\x', ''), WORD), format).toBe(true);
    }
  });

  it('are returned by the exported tools', async () => {
    const [before, after] = [
      await openSource(etcd.endpoint, { revision: old }),
      await openSource(etcd.endpoint),
    ];
    onTestFinished(async () => void (await Promise.all([before.close(), after.close()])));
    const key = `${SECRETS}short`;
    const found: unknown[] = [];
    for await (const each of history(after, { key })) found.push(each.after?.value);
    for await (const each of diff(before, after))
      if (`${each.key}` === key) found.push(each.before?.value, each.after?.value);
    expect(found).toEqual(['old', 'new', 'old', 'new'].map((end) => Buffer.from(WORD + end)));
  });

  it('cannot be imported from a report that has left them out', async () => {
    const key = `${SECRETS}json`;
    const printed = async (line: string) => (await run(line)).stdout;
    const lines = await printed(`history ${key} -w jsonl`);
    const { value } = JSON.parse(lines.split('\n')[0] ?? '');
    const object = jsonObject('v1', 'Secret', { data: { password: '<hidden, 11 bytes>' } });
    const files = [
      ...(await Promise.all(
        ['json', 'jsonl', 'yaml'].map((format) => printed(`diff --rev=${old} -w ${format}`)),
      )),
      await printed(`diff ${SECRETS}gone --rev=${old} -w jsonl`),
      await printed(`get ${key} -w yaml`),
      await printed(`get ${key} -w k8s`),
      lines,
      JSON.stringify({ key: '/copies/json', value }),
      JSON.stringify({ [key]: object }),
      `key,value,value_encoding\n${key},"${value}",hidden\n`,
    ];
    const last = revision();
    for (const stdin of files) {
      const result = await run('import - --overwrite --empty-values', { stdin });
      expect(result.exitCode, stdin).toBe(3);
      // The YAML of the whole diff begins with another object, which is refused first.
      expect(result.stderr, stdin).toMatch(/-w jsonl/);
    }
    expect((await run('import -', { stdin: lines })).stderr).toContain('-w jsonl --show-secrets');
    expect(revision()).toBe(last);

    // An export has what was stored, whatever that looks like.
    const exported = { key: '/note', value, create_revision: 2, mod_revision: 2, version: 1 };
    expect((await run('import -', { stdin: JSON.stringify(exported) })).exitCode).toBe(0);

    const seed = join(directory, 'seed.jsonl');
    await writeFile(seed, lines);
    const seeded = await startBinary('etcdkit', ['exec', `--seed=${seed}`, '--', 'true']).done;
    expect(seeded.stderr).toContain('--show-secrets');
    expect(seeded.exitCode).not.toBe(0);
  });

  it('lend no word to the conflicts of revert', async () => {
    const put = async (count: number) => {
      const annotations = { logins: `${WORD}user: ${count}` };
      const metadata = { name: 'noted', namespace: 'shop', uid: 'noted', annotations };
      await client.put(`${SECRETS}noted`, jsonObject('v1', 'Secret', { metadata }));
    };
    for (const count of [1, 2, 3]) await put(count);
    const { text, exitCode } = await run(`revert --rev=${revision() - 1} --kubeconfig=none`);
    expect(text).toContain('metadata.annotations.logins');
    expect([exitCode, text.includes(WORD)], text).toEqual([7, false]);
  });

  it('are not quoted from a file that is invalid', async () => {
    for (const value of [`!${WORD}x`, `|${WORD}x`, `"a" ${WORD}x`]) {
      const { text, exitCode } = await run('import -', { stdin: `/a: ${value}\n` });
      expect([exitCode, text.includes(WORD)], text).toEqual([3, false]);
    }
  });

  it('come back whole from a diff with --show-secrets, and from an undo file', async () => {
    const key = '/copies/json';
    const stored = async () => (await client.get(key))?.value;
    const back = `diff ${key} --to=${old} -w jsonl --show-secrets`;
    expect((await run('import -', { stdin: (await run(back)).stdout })).exitCode).toBe(0);
    expect(await stored()).toEqual(jsonSecret('json', `${WORD}old`));

    const file = join(directory, 'undo.jsonl');
    expect((await run(`del ${key} --save-to=${file}`)).exitCode).toBe(0);
    expect((await stat(file)).mode & 0o077).toBe(0);
    expect((await run('import -', { stdin: await readFile(file) })).exitCode).toBe(0);
    expect(await stored()).toEqual(jsonSecret('json', `${WORD}old`));
  });
});
