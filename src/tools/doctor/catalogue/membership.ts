import type { Declarations } from './declaration.js';

/** The verdicts about who belongs to the cluster, and whether enough members run. */
export const MEMBERSHIP_VERDICTS = {
  'quorum-lost': {
    severity: 'critical',
    summary: 'Quorum loss: no majority of the voting members is running. Learners do not count',
    remedy: 'starts the members, and then promotes a learner',
  },
  'no-leader': {
    severity: 'critical',
    summary:
      'The members are running but cannot reach each other, or one member cannot reach the others, and the cause was not found',
    remedy: 'asks for the server log',
  },
  'member-down': {
    severity: 'critical',
    summary:
      'One member is down while the others keep running: it hangs, was stopped, has never started, or the cause was not found',
    remedy: 'asks for its server log, starts it, or removes a learner that has never started',
  },
  'member-removed': {
    severity: 'critical',
    summary: 'The data directory belongs to a member that was removed from its cluster',
    remedy: 'adds the member again',
  },
  'member-not-added': {
    severity: 'critical',
    summary: 'A joining member was not added to the cluster first',
    remedy: 'adds it',
  },
  'member-never-started': {
    severity: 'critical',
    summary: '`member add` has caused quorum loss',
    remedy: 'starts the old member once with `--force-new-cluster`',
  },
  'initial-cluster-differs': {
    severity: 'critical',
    summary:
      '`--initial-cluster` or `--initial-cluster-state` of a member without data does not match the running members',
    remedy: 'sets both',
  },
  'other-cluster': {
    severity: 'critical',
    summary:
      'A member, its directory or an endpoint belongs to a different cluster than most running members, or than the directories of the others',
    remedy: 'replaces the member, and keeps its old data',
  },
  'not-a-member': {
    severity: 'warning',
    summary: 'Nothing answers at an endpoint, and no member has that address',
    remedy: 'adds the member again',
  },
} satisfies Declarations;
