import { valueFlag } from '../../base/flags/declaration.js';
import { TIME_FORMS } from '../args/time-flags.js';
import { LOG_FLAGS } from './log-flags.js';
import { SOURCE_FLAGS } from './source-flags.js';

/** Flags of the commands that read members, leases, alarms, users or roles. */
export const STORED_STATE_FLAGS = {
  from: valueFlag(
    'string',
    '',
    'read this data directory, archive, snapshot, directory or bucket of backups, endpoint or context:NAME',
    { mayBeEmpty: false, aliases: ['data-dir'], ifRepeated: 'refuse' },
  ),
  ...SOURCE_FLAGS,
  rev: {
    ...SOURCE_FLAGS.rev,
    description: 'read the backups at this revision (default: the latest state)',
  },
  time: { ...SOURCE_FLAGS.time, description: `read the backups at this time: ${TIME_FORMS}` },
  'wal-dir': { ...LOG_FLAGS['wal-dir'], mayBeEmpty: false },
};
