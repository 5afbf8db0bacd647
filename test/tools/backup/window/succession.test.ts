import { expect, it } from 'vitest';
import { clustersOf } from '../../../../src/tools/backup/timelines/clusters.js';
import { historyChanges } from '../../../../src/tools/backup/timelines.js';
import { backup, type Listed, listing, nameOf } from './listing.js';

const restored = (fields = {}): Listed =>
  backup(10, 30, [], { clusterId: 'new', row_sample: '', succeeds: ['c'], ...fields });

it.each<[string, Listed[], number]>([
  ['has ended before', [backup(1, 10, [[11, 20, 9]]), restored()], 1],
  ['stores changes afterwards', [backup(1, 10, [[11, 20, 11]]), restored()], 2],
  ['is idle, but followed', [backup(1, 10, [[11, 10, 11]]), backup(2, 10), restored()], 2],
  ['makes a backup afterwards', [backup(1, 10), restored(), backup(11, 20)], 2],
  [
    'once had a clock that was ahead',
    [backup(1, 10, [[11, 20, 400]]), backup(3, 20, [[21, 22, 9]]), restored()],
    1,
  ],
  [
    'was backed up with such a clock',
    [backup(400, 10), restored({ made_after: [nameOf(400)] })],
    1,
  ],
])('a restored cluster and a predecessor that %s', (_what, backups, clusters) => {
  expect(clustersOf(listing(backups).chains)).toHaveLength(clusters);
});

it.each([
  ['its last id, if it succeeds that', ['new'], 10],
  ['the same id, if the other cluster is a stranger', [], 1],
])('a cluster that returns to an earlier id has changed from %s', (_what, succeeds, day) => {
  const returned = backup(11, 5, [], { row_sample: '', succeeds });
  const changes = historyChanges(listing([backup(1, 10), restored(), returned]).chains);
  expect(changes.at(-1)?.before.name).toBe(nameOf(day));
});
