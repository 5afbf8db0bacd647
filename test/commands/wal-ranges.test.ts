import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readLog } from '../../src/tools.js';
import { writeMember } from '../tools/replay/written-member.js';
import { etcdkit } from './stored-state/support.js';

/** Entries 11 to 14 make the revisions 2 to 5. The first two are purged. */
const purged = () => writeMember(['put /a 1', 'put /a 2', 'put /a 3', 'put /a 4'], { logFrom: 13 });

describe('a purged WAL', () => {
  it.each([
    ['--start-index=12', 7],
    ['--start-index=13', 0],
    ['--rev=3..5', 7],
    ['--rev=4..5', 0],
    ['--start-rev=1', 0],
    ['--outcome=applied', 0],
  ])('is searched with %s, and the exit code %i', async (flag, code) => {
    const { stdout, stderr, exitCode } = await etcdkit(
      `wal grep /a ${flag} --from=${(await purged()).path}`,
    );
    expect([stdout.includes('/a'), exitCode], stderr).toEqual([true, code]);
  });

  it('makes readLog reject only if purged entries are asked for', async () => {
    const { path } = await purged();
    const indexes: number[] = [];
    const reading = readLog(path, ({ index }) => void indexes.push(index), { from: 12 });
    await expect(reading).rejects.toMatchObject({ shortfalls: [{ kind: 'missing-in-log' }] });
    expect(indexes).toEqual([13, 14]);
    await readLog(path, () => {});
  });

  it('does not deny an outcome that it does not know', async () => {
    const requests = ['put /a 1', 'put /b 1', 'was 1 /a 2', 'was 1 /b 2'];
    const { log } = await writeMember(requests, { logFrom: 13, applied: 0 });
    const search = `wal grep /a --outcome=applied --from=${dirname(log)}`;
    const { stderr, exitCode } = await etcdkit(search);
    expect([stderr, exitCode]).toEqual([expect.stringContaining('add --outcome unknown'), 7]);
    expect((await etcdkit(`${search} --outcome unknown`)).exitCode).toBe(0);
  });
});

it('a kind of entry that is unknown or ambiguous is refused', async () => {
  const { path } = await writeMember(['grant 1', 'put /a 1']);
  expect((await etcdkit(`dump-logs --entry-type=Put ${path}`)).exitCode).toBe(128);
  expect((await etcdkit(`dump-logs --entry-type=IRRPut ${path}`)).exitCode).toBe(0);
  const { stderr, exitCode } = await etcdkit(`wal grep --kind=lease -n shop --from=${path}`);
  expect([stderr, exitCode]).toEqual([expect.stringContaining('--kind leases'), 128]);
  for (const flag of ['--kind=lease', /--kind lease_\S+/.exec(stderr)?.[0]])
    expect((await etcdkit(`wal grep ${flag} --from=${path}`)).exitCode).toBe(0);
});
