/** See `../warnings.test.ts`. */
export const READ_WARNINGS: Record<string, string[]> = {
  'cli/sources/member-flags.ts': [
    'the advice was made from an archive: it concerns the paths in the steps, and the verdict stands',
  ],
  'cli/top/show-cluster.ts': [
    'some endpoints serve another cluster: the view is whole for the one that it names, and a tie is refused',
  ],
  'cli/ui/health.ts': ['a note of doctor on the page, which has no exit code'],
  'cli/ui/take-back.ts': [
    'only time links the revisions of an offered command: the page runs nothing, and revert shows its plan',
  ],
  'commands/ui.ts': ['the keys cannot be read now: the page says so too, and shows the health'],
  'tools/past/backlog.ts': ['a follower catches up with a watch: it gets the same changes'],
  'tools/past/past-reader.ts': [
    'old revisions are read with a paced watch: it is slower, and gives the same changes',
  ],
  'tools/read/backup-times.ts': [
    "the context's backups cannot date a log: every entry that may lie in the period is listed, and without any times the command fails",
  ],
  'tools/read/log-period.ts': [
    'a clock was wrong: every entry that may lie in the period is listed',
  ],
  'tools/sources/time/time-report.ts': [
    'a clock is wrong or a record of times is unusable: that widens the bounds, and a change between them is a shortfall',
  ],
};
