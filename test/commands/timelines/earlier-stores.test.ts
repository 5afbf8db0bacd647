import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { fixturePath, RECORDED_RELEASES } from '../../support/fixtures.js';
import { newKey, put } from '../recovery/node.js';
import { jsonLines, Site } from './site.js';

it.each(RECORDED_RELEASES)(
  'a store of release %s is restored, extended and pruned',
  async (release) => {
    const site = await Site.start();
    await execa('tar', [
      '-xzf',
      fixturePath(`etcdkit-${release}.tar.gz`),
      '-C',
      site.home,
      './plain',
    ]);
    await rename(join(site.home, 'plain'), site.store);
    const read = async (flags: string) =>
      JSON.parse((await site.succeed(`get ! --from-key -w=json ${flags}`)).stdout);
    const old = await read('--from=STORE');
    expect(old.kvs.length).toBeGreaterThan(0);

    expect((await site.restore('')).exitCode).toBe(0);
    await site.follow(() => site.member.put('/new', 'one'));
    for (const value of ['two', 'three', 'four']) {
      // The retention period counts back from the newest backup.
      if (value === 'four') await setTimeout(2100);
      await site.member.put('/new', value);
      await site.member.compact();
      await site.backUp();
    }
    const past = `get ! --from-key -w=json --context=prod --rev=${old.header.revision}`;
    expect(JSON.parse((await site.readAcrossGaps(past)).stdout).kvs).toEqual(old.kvs);

    const count = async () =>
      jsonLines((await site.succeed(`backup list ${site.store} -w=json`)).stdout).length;
    const before = await count();
    await site.succeed(`backup prune ${site.store} --keep-within=1s`);
    expect(await count()).toBeLessThan(before);
    await site.succeed('backup verify STORE --all');
    expect((await read('--from=STORE --timeline=1')).kvs).toEqual(old.kvs);
    expect((await read('--from=STORE --timeline=2')).kvs).toEqual(
      (await read('--context=prod')).kvs,
    );

    const key = await newKey(join(site.home, 'files.key'));
    const file = put(join(site.home, 'ca.key'));
    await site.succeed(`backup run --context=prod ${key.write} --include=${file} --keep-last=1`);
    const { stdout } = await site.succeed(`backup verify STORE --all ${key.read}`);
    expect(stdout).toContain('sound (1 file as of');
  },
);
