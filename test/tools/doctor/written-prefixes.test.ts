import { expect, it } from 'vitest';
import { writtenPrefixes } from '../../../src/tools/doctor/collect/written-prefixes.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { growthNotes } from '../../../src/tools/doctor/rules/growth.js';
import type { SourceChange } from '../../../src/tools/sources/source.js';
import { cluster, server } from './facts.js';

/** A version of 0 makes deletions. */
function changes(count: number, keyAt: (at: number) => string, version = 2): SourceChange[] {
  return Array.from({ length: count }, (_, at) => {
    const [key, value] = [Buffer.from(keyAt(at)), Buffer.alloc(version && 100)];
    return { isDelete: version === 0, keyValue: { key, value, version } } as SourceChange;
  });
}

function sampleOf(all: readonly SourceChange[]) {
  const prefixes = writtenPrefixes(all);
  const bytes = prefixes.reduce((sum, each) => sum + each.bytes, 0);
  return { revision: 5000, revisions: all.length, bytes, hotKeys: [], prefixes };
}

it.each([
  ['/events/#', '/events/'],
  ['/election/#/candidate', '/election/'],
  ['/registry/example.com/widgets/shop#/web', '/registry/example.com/widgets/'],
  ['session:#', 'session:'],
  ['/lock-#', '/lock-'],
])('keys such as %s are named as %s', (pattern, prefix) => {
  const all = [
    ...changes(100, (at) => pattern.replace('#', String(at))),
    ...changes(3, (at) => `/other/${at}`),
  ];
  expect(writtenPrefixes(all)).toMatchObject([{ prefix, keys: 100, puts: 100, addedBytes: 0 }]);
});

it('a forecast names the prefix that gains keys, and not a busier queue', () => {
  const recentWrites = sampleOf([
    ...changes(300, (at) => `/queue/${at + 1000}`, 1),
    ...changes(300, (at) => `/queue/${at}`, 0),
    ...changes(100, (at) => `/orders/${at}`, 1),
  ]);
  const first = { etcd_server_quota_backend_bytes: 2e9, etcd_debugging_mvcc_current_revision: 9 };
  const last = {
    etcd_debugging_mvcc_current_revision: 99,
    etcd_mvcc_db_total_size_in_use_in_bytes: 1e8,
  };
  const [note] = growthNotes(cluster([server(1, { first, last })], { recentWrites }));
  expect(note).toMatch(/; \/orders\/ had 100 puts of 100 keys .* of new keys$/);
});

it.each([
  [1e7, 'Writes below /events/ fill the database between compactions (likely cause)'],
  [1e4, 'Writes fill the database between compactions'],
])(
  'the latest writes are blamed for %i revisions only if their like would fill it',
  (revisions, title) => {
    const first = {
      etcd_debugging_mvcc_current_revision: revisions,
      etcd_debugging_mvcc_db_compaction_last: 1000,
    };
    const member = server(1, { status: { databaseBytes: 1e9, usedBytes: 1e9 }, first });
    const recentWrites = sampleOf(changes(1000, (at) => `/events/${at}`));
    expect(diagnose(cluster([member], { atMillis: 1_300_000, recentWrites }))).toMatchObject([
      { title },
    ]);
  },
);

it('a flood of writes is named with its prefix', () => {
  const member = server(1, {
    first: { process_cpu_seconds_total: 0, 'grpc_server_started_total{grpc_method="Put"}': 0 },
    last: { process_cpu_seconds_total: 1, 'grpc_server_started_total{grpc_method="Put"}': 9000 },
    more: { probes: { localMillis: [1, 1], linearizableMillis: [600, 600, 600] } },
  });
  const recentWrites = sampleOf(changes(1000, (at) => `/events/${at}`));
  const [verdict] = diagnose(cluster([member], { recentWrites }));
  expect(verdict?.title).toContain('A flood of writes');
  expect(verdict?.evidence.join()).toContain('/events/ had 1000 puts');
});
