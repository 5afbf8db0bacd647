import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import History from '../../../src/commands/history.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import { runCommand } from '../../support/run-command.js';
import { writeMember } from './written-member.js';

const REQUESTS = [
  'grant 5',
  'grant 6',
  'put /svc/web w 5',
  'put /svc/db d 6',
  'put /svc/db kept',
  'put /job/a a',
  'revoke 6',
  'revoke 5',
  'del /job/',
];

it('history says whether a lease or a range has deleted a key', async () => {
  const { path } = await writeMember(REQUESTS);
  const history = async (...words: string[]) =>
    (await runCommand(History, [...words, '--from', path, '--summary'])).stdout;
  expect(await history('/svc/web')).toMatch(/deleted when its lease 0*5 expired or was revoked/);
  expect(await history('/svc/', '--prefix')).toMatch(/web: deleted when its lease/);
  expect(await history('/job/a')).toContain('deleted with the prefix /job/');
  expect(await history('/job/a', '-w=json')).toContain('"deleted_with":"range"');
});

it('wal grep shows the end of the lease that a key has, and not of one that it had', async () => {
  const { path } = await writeMember([
    ...REQUESTS.slice(0, 6),
    'put /other o 6',
    ...REQUESTS.slice(6),
  ]);
  const ends = async (...words: string[]) =>
    (await runCommand(WalGrep, [...words, '--from', path])).stdout.match(/lease_revoke\S*/g);
  expect(await ends('/svc/web')).toEqual(['lease_revoke:<ID:5']);
  expect(await ends('/svc/web', '--start-index=17', '--kind=lease_revoke')).toHaveLength(1);
  expect(await ends('/svc/db')).toBeNull();
  expect(await ends('/svc/web', '--value=w')).toBeNull();
});

it('a purged log adds a caveat only for a key that an older lease can have deleted', async () => {
  const old = ['grant 5', 'put /leased l 5', 'put /old o'];
  const later = ['put /new n', 'put /new m', 'revoke 5', 'put /z z', 'compact 7'];
  const { path, log } = await writeMember([...old, ...later], { logFrom: 14 });
  const caveat = async (...words: string[]) =>
    (await runCommand(History, [...words, '--from', path, '--wal-dir', dirname(log)])).stderr;
  expect(await caveat('/leased', '--start-rev=4')).toContain('deleted with a range or a lease');
  expect(await caveat('/leased')).toContain('requests that may have changed these keys');
  for (const key of ['/old', '/new']) {
    expect(await caveat(key, '--start-rev=4')).not.toContain('a lease');
    expect(await caveat(key)).toBe('');
  }
});
