import { globSync } from 'tinyglobby';

/** The code that decides what is written, deleted, synced or called sound, and its tests. */
export const AREAS = {
  deleted: {
    sources: [
      'src/tools/backup/retention/{policy,retention,recovery-window,prune}.ts',
      'src/tools/backup/spans.ts',
    ],
    tests: [
      'test/tools/backup/window/{spans,verdicts,prune,guards}.test.ts',
      'test/tools/backup/{retention,retention-policy}.test.ts',
      'test/safety/retention.smoke.test.ts',
    ],
  },
  // The areas of backups name only tests of `npm test`, which must notice every loss.
  restored: {
    sources: [
      'src/tools/backup/restore/{living-cluster,living-peers,known-users}.ts',
      'src/tools/backup/unpacking/gardener-files.ts',
    ],
    tests: [
      'test/safety/{living-cluster,follower,restored-state}.smoke.test.ts',
      'test/safety/known-users.test.ts',
    ],
  },
  stored: {
    sources: [
      'src/tools/past/backlog.ts',
      'src/tools/backup/following/{outage,stopping}.ts',
      'src/tools/stores/bucket/{bucket-store,bucket-upload}.ts',
    ],
    tests: [
      'test/safety/{backlog,follower}.smoke.test.ts',
      'test/commands/backup-follow.smoke.test.ts',
      'test/tools/backup/following/stopping.test.ts',
      'test/tools/backup/{s3,stores}/*.smoke.test.ts',
    ],
  },
  written: {
    sources: [
      'src/tools/write/{apply,import,state,revert}-plan.ts',
      'src/tools/write/{apply-revert,copy-keys,state-steps,touched-keys,undo,write-report}.ts',
      'src/tools/write/{merge-changes,object-writes,plan-leases}.ts',
      'src/tools/write/recovery/last-change.ts',
    ],
    tests: [
      'test/tools/write/{apply-plan,*.smoke,*.slow}.test.ts',
      'test/commands/{edit,time/revert.smoke,time/merge,kubernetes-restore/{plan,existing}}.test.ts',
    ],
  },
  sound: {
    sources: [
      'src/tools/replay/examination/log-end.ts',
      'src/tools/salvage/{log-evidence/later-writes,log-evidence/named-revisions,starting-state,apply-log,grade-keys}.ts',
      'src/tools/salvage/reconcile/*.ts',
      'src/storage/offline/merged-log.ts',
      'src/tools/replay/examination/compare-members.ts',
      'src/member/replay/comparison/*.ts',
    ],
    tests: [
      'test/tools/wal/merged-log.test.ts',
      'test/tools/replay/*.test.ts',
      'test/tools/salvage/{log-end,named-revisions,verdicts.slow,reconcile.slow,proofs.slow}.test.ts',
    ],
  },
  synced: {
    sources: [
      'src/base/platform/files/{whole-file,writeback}.ts',
      'src/storage/file-appender.ts',
      'src/storage/snap/{snapshot-database,snapshotter}.ts',
      'src/storage/wal/{writer,next-segment,purge,repair,lost-entries}.ts',
    ],
    tests: [
      'test/base/platform/files/{whole-file.slow,writeback}.test.ts',
      'test/member/snapshots/re*.test.ts',
      'test/storage/{durable-files,file-appender}.test.ts',
      'test/storage/{snap/snap,wal/}*.test.ts',
    ],
  },
};

/** Returns the matching files. Throws if a pattern, or an alternative in braces, matches nothing. */
export function filesOf(patterns) {
  const unmatched = patterns.flatMap(alternativesOf).filter((each) => globSync(each).length === 0);
  if (unmatched.length > 0)
    throw new Error(`areas.js: nothing matches ${[...new Set(unmatched)].join(', ')}`);
  return globSync(patterns).sort();
}

function alternativesOf(pattern) {
  const [braces, list] = /\{([^{}]*)\}/.exec(pattern) ?? [];
  if (braces === undefined) return [pattern];
  return list.split(',').flatMap((each) => alternativesOf(pattern.replace(braces, each)));
}
