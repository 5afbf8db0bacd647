import { sinceFlag, timeFlag } from '../args/time-flags.js';
import { OBJECT_FLAGS } from '../kubernetes/object-flags.js';
import { LOG_FLAGS } from '../sources/log-flags.js';
import { FROM_FLAG, TIMELINE_FLAG, UNPACK_FLAGS } from '../sources/source-flags.js';

/** The flags of `get` that `etcdctl` does not have. */
export const OWN_GET_FLAGS = {
  time: timeFlag('read the keys as they were at this time'),
  since: sinceFlag('only keys last changed after this time'),
  until: timeFlag('only keys last changed before this time'),
  ...FROM_FLAG,
  ...TIMELINE_FLAG,
  ...UNPACK_FLAGS,
  'wal-dir': { ...LOG_FLAGS['wal-dir'], mayBeEmpty: false },
  ...OBJECT_FLAGS,
};
