import type { Logger } from '../../base/logger.js';

/** Matches the message that Raft logs when an entry is reported as saved a second time. */
const LATE_REPORT = /^entry at index \d+ missing from unstable log; ignoring$/;

/**
 * Returns a logger for Raft. Messages about entries that are reported as saved twice are logged at
 * the debug level. etcd never produces these messages, because it finishes one append before Raft
 * returns the next. Here several appends may be in progress, and each reports the last log entry as
 * saved, even if an earlier append contained that entry. Under load about every second append would
 * produce such a message.
 */
export function raftLogger(logger: Logger): Logger {
  const wrap = (inner: Logger): Logger => ({
    debug: (message, fields) => inner.debug(message, fields),
    info: (message, fields) => {
      if (LATE_REPORT.test(message)) inner.debug(message, fields);
      else inner.info(message, fields);
    },
    warn: (message, fields) => inner.warn(message, fields),
    error: (message, fields) => inner.error(message, fields),
    fatal: (message, fields) => inner.fatal(message, fields),
    named: (name) => wrap(inner.named(name)),
    at: (caller) => wrap(inner.at(caller)),
  });
  return wrap(logger.named('raft').at('raft/raft.ts'));
}
