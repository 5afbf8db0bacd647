import { timeFlag } from '../frame/args/time-flags.js';
import { OBJECT_FLAGS } from '../kubernetes/object-flags.js';

/** The flags of `get` that `etcdctl` does not have. */
export const OWN_GET_FLAGS = {
  time: timeFlag('read the keys as they were at this time'),
  since: timeFlag('only keys last changed after this time'),
  until: timeFlag('only keys last changed before this time'),
  ...OBJECT_FLAGS,
};
