import { describe, expect, it } from 'vitest';
import DumpLogs from '../../../src/commands/dump-logs.js';
import { flip, type MemberPlan, writeMember } from '../../tools/replay/written-member.js';
import { piped, rowsOf, screen } from './support.js';

const REQUESTS = ['put /a first', 'term 4', 'put /b b'];

/** Each written member votes for m1 in every term. */
const member = async (id: number, plan: MemberPlan = {}, requests = REQUESTS) =>
  (await writeMember(requests, { id, voters: 5, ...plan })).path;
const rows = async (...paths: string[]) => rowsOf(await screen(DumpLogs, ...paths, '--events'));

describe('--events of several members', () => {
  it('names a leader only with a majority, in which the candidate counts', async () => {
    expect(await rows(await member(2), await member(3))).toContain('4 12 m1 m1, m2, m3 for m1');
    expect(await rows(await member(1), await member(2))).toContain('4 12 unknown m1, m2 for m1');
    expect(await rows(await member(2), await member(2))).toContain('4 12 unknown m1, m2 for m1');
  });

  it('marks a guess if the voters of that time are not known', async () => {
    const purged = { logFrom: 13 };
    expect(await rows(await member(2, purged), await member(3, purged))).toEqual([
      '4 - probably m1 m1, m2, m3 for m1',
    ]);
  });

  it('lists each event once, from whichever member has it', async () => {
    const all = await rows(
      await member(2, { logFrom: 11 }),
      await member(3, { logTo: 11, applied: 11 }),
    );
    for (const event of ['add member m5', 'election: term 2', 'election: term 4'])
      expect(
        all.filter((row) => row.includes(event)),
        event,
      ).toHaveLength(1);
  });

  it('combines no votes of different histories, but those beside an uncommitted conflict', async () => {
    const [first, other] = [await member(2), ['put /a first', 'put /c c']];
    expect(await piped(DumpLogs, first, await member(3, {}, other), '--events')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('different histories'),
    });
    expect(await rows(first, await member(3, { commit: 11, applied: 11 }, other))).toContain(
      '2 6 m1 m1, m2, m3 for m1',
    );
  });

  it('reports damage', async () => {
    const { path, log } = await writeMember(REQUESTS, { id: 3, voters: 5 });
    await flip(log, 'first');
    expect((await piped(DumpLogs, path, await member(2), '--events')).exitCode).toBe(7);
  });
});
