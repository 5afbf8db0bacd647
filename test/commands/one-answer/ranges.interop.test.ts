import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { sharedPrefixLength } from '../../../src/base/key-coverage.js';
import { prefixRange } from '../../../src/base/key-range.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { REAL_ENVIRONMENT, REAL_ETCDCTL } from '../../support/real-programs.js';
import { runLine } from '../../support/run-command.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { backedUp } from '../sources/support.js';
import { etcdkit } from '../stored-state/support.js';

const LEASES = [1n, 0x7fff_ffff_ffff_fff0n];
/** Only these keys share revisions and values. etcd keeps the order of ties among at most 12 keys. */
const TIED = 's/';
const QUESTIONS = 40;

const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.integer(items.length)] as Item;

function anyKey(random: Random): Buffer {
  const ending = pick(random, ['', '', '/x', '\0', '\xff\xfe', 'n'.repeat(150)]);
  return Buffer.from(`${pick(random, ['a', 'a/', 'b/'])}${random.integer(40)}${ending}`, 'latin1');
}

/** Has no characters beyond Latin-1, because Go and Node.js quote by different versions of Unicode. */
function anyValue(random: Random, maxBytes: number): Buffer {
  return Buffer.from(random.bytes(8 + random.integer(maxBytes)).map((byte) => byte % 0xc4));
}

/** Writes a few megabytes, so that long answers are printed in parts. Returns the last revision. */
async function write({ kv }: Client, random: Random, steps: number): Promise<number> {
  const lease = () => pick(random, [0n, 0n, ...LEASES]);
  for (let step = 0; step < steps; step++) {
    const kind = random.integer(30);
    const tied = [0, 3, 6].map((first) => `${TIED}${first + random.integer(3)}`);
    const value = anyValue(random, pick(random, [10, 500, 5_000, 50_000]));
    if (kind === 0) await kv.deleteRange(prefixRange(anyKey(random)));
    else if (kind < 5) await kv.deleteRange({ key: anyKey(random) });
    else if (kind > 7) await kv.put({ key: anyKey(random), value, lease: lease() });
    else {
      const puts = tied.map((key) => ({ key, value: pick(random, ['', 'v']), lease: lease() }));
      await kv.txn({ success: puts.map((put) => operation.put(put)) });
    }
  }
  return (await kv.put({ key: anyKey(random), value: anyValue(random, 10) })).header?.revision ?? 0;
}

function anyQuestion(random: Random, oldest: number, last: number, keepsLeases: boolean): string[] {
  const maybe = (odds: number, ...words: string[]) => (random.integer(odds) === 0 ? words : []);
  const target = pick(random, ['', '', '', 'KEY', 'MODIFY', 'CREATE', 'VALUE', 'VERSION']);
  const name = `${pick(random, ['a', 'a/', 'b/'])}${random.integer(40)}`;
  const untied = [[name], ['a', '--prefix'], ['a/', '--prefix'], ['a', name], [name, 'c']];
  const all = [...untied, ['', '--prefix'], [name, '--from-key']];
  const isTied = target === 'VERSION' || random.integer(8) === 0;
  const range = isTied ? [TIED, '--prefix'] : pick(random, /^(KEY)?$/.test(target) ? all : untied);
  const limit = maybe(2, `--limit=${pick(random, [1, 2, 10, 99, 100, 101, 150])}`);
  // With a limit and no order, etcd sorts only the first keys by name, and a file all of them.
  const order = maybe(limit.length > 0 && target ? 1 : 2, pick(random, ['ASCEND', 'DESCEND']));
  const bound = `--${pick(random, ['min', 'max'])}-${pick(random, ['mod', 'create'])}-rev`;
  const formats = ['simple', 'json', 'fields', 'protobuf'];
  const shown = pick(random, [
    ...[...formats, ...formats].map((format) => [`-w=${format}`]),
    ...(keepsLeases ? formats : ['simple']).map((format) => ['--keys-only', `-w=${format}`]),
    ['--count-only', '-w=fields'],
    ['--print-value-only'],
  ]);
  return [
    'get',
    ...range,
    ...(target ? [`--sort-by=${target}`] : []),
    ...order.map((direction) => `--order=${direction}`),
    ...limit,
    ...maybe(3, `${bound}=${1 + random.integer(last)}`),
    ...maybe(2, `--rev=${oldest + random.integer(last - oldest + 1)}`),
    ...shown,
  ];
}

/** Drops the header. That of a file names no cluster, member or term, and a store ends at `--rev`. */
function withoutHeader(output: Buffer, question: readonly string[]): string {
  if (question.includes('-w=protobuf')) return output.toString('latin1', 2 + (output[1] ?? 0));
  const text = output.toString('latin1');
  if (question.includes('-w=json')) return text.replace(/^\{"header":\{[^}]*\}/, '');
  return question.includes('-w=fields') ? text.replace(/^(.*\n){4}/, '') : text;
}

/** A diff of megabytes would take minutes. */
function firstDifference(...texts: [string, string]): string[] {
  if (texts[0] === texts[1]) return [];
  const at = sharedPrefixLength(...texts);
  return texts.map((text) => JSON.stringify(text.slice(Math.max(0, at - 40), at + 40)));
}

async function succeed(line: string): Promise<void> {
  const { exitCode, stderr } = await etcdkit(line);
  expect(exitCode, stderr).toBe(0);
}

describeReleases('get from each kind of file', ['main', 5], (release) => {
  it.each(scaledSeeds(1))('prints the bytes that etcdctl does (seed %i)', async (seed) => {
    const random = seededRandom(seed * 10 + release.minor);
    const home = await tempDir();
    const [snapshot, store, own] = ['s.db', 'store', 'own'].map((name) => join(home, name));
    const etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    const cluster = backedUp(etcd);
    onTestFinished(() => cluster.stop());
    const { client } = cluster;
    for (const ID of LEASES) await client.lease.grant({ ID, TTL: 3_600 });
    const oldest = await write(client, random, 150);
    await client.kv.compact({ revision: oldest, physical: true });
    let last = await write(client, random, 150);
    await cluster.follow(String(store), async (stored) => {
      last = await write(client, random, 300);
      await stored(last);
    });
    await succeed(`snapshot save ${snapshot} ${cluster.endpoints}`);
    await execa('gzip', ['-1k', String(snapshot)]);
    await succeed(
      `snapshot restore ${snapshot} --data-dir=${own} --format=etcdkit --bump-revision=0`,
    );

    // etcd 3.7 leaves out the leases with the values.
    const ask = () => anyQuestion(random, oldest, last, release.minor < 7);
    const whole = ['simple', 'json', 'fields', 'protobuf'].map((format) =>
      `get a --from-key -w=${format}`.split(' '),
    );
    const answers = [];
    for (const question of [...whole, ...Array.from({ length: QUESTIONS }, ask)]) {
      const { stdout } = await execa(
        REAL_ETCDCTL,
        [...question, `--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS],
        { env: REAL_ENVIRONMENT, extendEnv: false, encoding: 'buffer', stripFinalNewline: false },
      );
      answers.push({ question, expected: withoutHeader(Buffer.from(stdout), question) });
    }
    expect(answers[0]?.expected.length).toBeGreaterThan(600_000);
    // etcdctl lacks these formats.
    for (const format of ['csv', 'jsonl', 'yaml', 'k8s']) {
      const question = ['get', 'a', '--from-key', `-w=${format}`];
      const { stdout } = await runLine('etcdkit', [
        ...question,
        cluster.endpoints,
        ...PATIENT_FLAGS,
      ]);
      answers.push({ question, expected: withoutHeader(stdout, question) });
    }
    await etcd.kill();

    for (const from of [snapshot, `${snapshot}.gz`, etcd.dataDir, own, store]) {
      for (const { question, expected } of answers) {
        const { stdout, stderr, exitCode } = await runLine('etcdkit', [
          ...question,
          `--from=${from}`,
        ]);
        const line = `${question.join(' ')} --from=${from}: ${stderr}`;
        expect(exitCode, line).toBe(0);
        expect(firstDifference(withoutHeader(stdout, question), expected), line).toEqual([]);
      }
    }
  });
});
