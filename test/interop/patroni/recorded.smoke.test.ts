import { expect, it } from 'vitest';
import DumpLogs from '../../../src/commands/dump-logs.js';
import History from '../../../src/commands/history.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import WalStat from '../../../src/commands/wal/stat.js';
import { piped, screen } from '../../commands/wal-view/support.js';
import { uiForTest } from '../../support/ui.js';
import { followGuide, RECORDING } from './questions.js';

const KEY = '/service/shop/leader';
const FROM = ['--from', RECORDING];
/** Who led, with which lease, and why that ended. */
const STORY = /pg1\s+lease (\w+) \(30 s\).*was pg1\s+lease \1 expired or was revoked.*pg2\s+lease/s;

it('the debugging guide explains the recorded failover', async () => {
  await followGuide(RECORDING);
});

it.each(['--fields', '--prefix --fields', '--prefix'])(
  'history %s tells the same story',
  async (flags) => {
    expect(await screen(History, KEY, ...flags.split(' '), ...FROM)).toMatch(STORY);
  },
);

it('the web UI tells the same story', async () => {
  const ui = await uiForTest(...FROM);
  const { changes } = await ui.ask('history', { key: KEY });
  expect(
    changes
      .toReversed()
      .flatMap(({ facts }) => facts)
      .join(' '),
  ).toMatch(STORY);
});

it('the views of the WAL tell the same story', async () => {
  expect(await screen(WalGrep, KEY, ...FROM)).toMatch(
    /= pg1 +lease (\w+).*expire lease \1:?\s+delete \S+leader and 1 more key.*= pg2/s,
  );
  expect((await piped(DumpLogs, RECORDING, '--fields')).stdout).toMatch(
    /expire lease.*\n +delete \S+leader\n +was pg1\n +delete \S+members\/pg1\n/,
  );
  expect(await screen(WalStat, RECORDING, '--by=key')).toMatch(
    /leader\W+2\W+1\W.*\b1 lease_revoke/s,
  );
});

it('a pipe gets the released lines', async () => {
  expect((await piped(History, KEY, '--fields', ...FROM)).stdout).toMatch(
    /^revision \d+ {2}created \S+ {2}by user patroni\nrevision \d+ {2}deleted \S+\n/,
  );
});
