import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { RequestIdGenerator } from '../../../src/member/proposals/pending-requests.js';
import { tempDir } from '../../support/temp-dir.js';
import { startMember } from '../past/support.js';
import { etcdkit } from '../stored-state/support.js';
import { movableClock } from '../time/support.js';

const HOUR = 3_600_000;
const MINUTE = 60_000;

/** Makes ids as builds up to 1c24cb78 did, which kept the latest time that the clock had shown. */
function keepWrongTimesInIds(): void {
  let id = 0n;
  const next = () => {
    const earliest = (BigInt(Math.floor(nodeClock.wallMillis())) % 2n ** 40n) << 8n;
    id = (earliest > id ? earliest : id) + 1n;
    return id;
  };
  const spies = [
    vi.spyOn(RequestIdGenerator.prototype, 'next').mockImplementation(next),
    vi.spyOn(RequestIdGenerator.prototype, 'nextAt').mockImplementation(next),
  ];
  onTestFinished(() => spies.forEach((spy) => void spy.mockRestore()));
}

/** The clock is two hours ahead for one write. Returns when `/wanted` was written after that. */
async function steppedMember() {
  const pass = movableClock();
  const directory = await tempDir();
  const member = await startMember(directory);
  const write = async (...keys: string[]) => {
    for (const key of keys) await member.put(key, 'v').then(() => pass(200));
  };
  await write('/1', '/2', '/3', '/4', '/5');
  await pass(2 * HOUR);
  await write('/ahead');
  await pass(-2 * HOUR + 10 * MINUTE);
  await write('/6', '/7');
  const millis = nodeClock.wallMillis();
  await write('/wanted');
  await pass(3 * HOUR);
  await write('/8', '/9', '/10', '/11', '/12');
  await member.stop();
  return { directory, millis };
}

/** Returns the mark before the time of `/wanted`, and how far that time is off. */
async function shownTime(source: string, millis: number) {
  const { stdout } = await etcdkit(`wal grep /wanted --summary --from=${source}`);
  const [, mark, clock] = / ([ ~<>?])(\d\d:\d\d:\d\d) .*put \/wanted/.exec(stdout) ?? [];
  const [, day, zone] = /^(\d{4}-\d\d-\d\d), UTC(.*)$/m.exec(stdout) ?? [];
  return { mark, error: Date.parse(`${day}T${clock}${zone || 'Z'}`) - millis };
}

it('wal grep takes its times from the record where the ids of the requests are wrong', async () => {
  keepWrongTimesInIds();
  const { directory, millis } = await steppedMember();
  expect(Math.abs((await shownTime(directory, millis)).error)).toBeLessThan(MINUTE);
  const { stdout } = await etcdkit(`history /wanted --from=${directory}`);
  expect(stdout).toMatch(/^revision \d+: created, 1 byte\n/);
  const until = new Date(millis + MINUTE).toISOString();
  expect((await etcdkit(`wal grep /wanted --until=${until} --from=${directory}`)).exitCode).toBe(0);
});

it('a WAL alone states no time for the requests after the clock was set back', async () => {
  const { directory, millis } = await steppedMember();
  const wal = join(await tempDir(), 'wal');
  await cp(join(directory, 'member', 'wal'), wal, { recursive: true });
  expect((await shownTime(wal, millis)).mark).toMatch(/[<>?]/);
  const { stdout } = await etcdkit(`wal grep /12 --summary --from=${wal}`);
  expect(stdout).toMatch(/ {3}\d\d:\d\d:\d\d .*put \/12/);
});
