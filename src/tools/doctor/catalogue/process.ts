import type { Declarations } from './declaration.js';

/** The verdicts about a process that exits or does not get going, as its server log shows. */
export const PROCESS_VERDICTS = {
  'directory-locked': {
    severity: 'critical',
    summary: 'Another process has locked the data directory',
    remedy: 'finds that process',
  },
  'restart-loop': {
    severity: 'critical',
    summary:
      'The last four runs or more were stopped or killed from outside, each within 15 minutes; or Prometheus shows four restarts in the last 25 minutes',
    remedy: 'checks probes, cgroup drivers and memory limits',
  },
  'log-error': {
    severity: 'critical',
    summary:
      'The server log shows another fatal error, such as a read-only disk or a lack of memory',
    remedy: 'depends on the error',
  },
} satisfies Declarations;
