import { execa } from 'execa';
import * as vitest from 'vitest';
import { useEtcd } from '../../src/testing.js';

const { beforeAll, describe, expect, it } = vitest;

describe('in Vitest', () => {
  const etcd = useEtcd(vitest);
  const call = async (path: string, key: string) => {
    const request = {
      method: 'POST',
      body: `{"key":"${btoa(key)}"}`,
      headers: { connection: 'close' },
    };
    return (await fetch(`${etcd.url}/v3/kv/${path}`, request)).json();
  };

  describe.each(['users', 'orders'])('the block %s', (name) => {
    beforeAll(async () => void (await call('put', name)));

    it.each([
      ['kill'],
      ['blackhole'],
      ['drop-reply'],
      ['slow-disk', '1h'],
      ['restore'],
      ['reset'],
    ] as const)('has the data of its hook and no fault before %s', async (fault, ...args) => {
      expect(await call('range', name)).toHaveProperty('kvs');
      expect(await call('range', 'own')).not.toHaveProperty('kvs');
      expect(await call('put', 'own')).toHaveProperty('header');
      await etcd.fault(fault, ...args.filter((word) => typeof word === 'string'));
    });
  });
});

it('in node:test, subtests and skipped tests change nothing for later tests', async () => {
  const suite = `
    const runner = require('node:test'), assert = require('node:assert');
    const etcd = require('./dist/node/testing.cjs').useEtcd(runner);
    const call = async (path, key) =>
      (await fetch(etcd.url + '/v3/kv/' + path, { method: 'POST', body: JSON.stringify({ key: btoa(key) }) })).json();
    runner.test('parent', async (t) => { await call('put', 'own'); await t.test('child', () => {}); });
    runner.test('skips', async (t) => { await call('put', 'own'); await etcd.kill(); t.skip(); });
    runner.test('next', async () => assert(!(await call('range', 'own')).kvs));
    runner.test('skips again', (t) => t.skip());
    runner.describe('block', () => {
      runner.before(() => call('put', 'fixture'));
      for (const name of 'ab') runner.it(name, async () => assert((await call('range', 'fixture')).kvs));
    });`;
  expect((await execa(process.execPath, ['-e', suite])).stdout).toMatch(/pass 5\b/);
});
