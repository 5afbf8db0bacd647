import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { remoteClusterFlags } from './remote-cluster-settings.js';
import { oneOf } from './value-types.js';

export const JOINING = {
  join: valueFlag(
    'string',
    '',
    'Client endpoints of a running cluster, to which a member without data adds itself.',
  ),
  replace: valueFlag('string', '', 'Name or id of the member that --join removes.'),
  ...remoteClusterFlags('join'),
  'join-timeout': valueFlag(
    'duration',
    '30s',
    'How long --join tries to add the member; 0: no limit, the default with --join-or-create.',
  ),
  'join-or-create': boolFlag(
    'With --join: form a new cluster if all members of --initial-cluster say that they have no data.',
  ),
  'max-cluster-version': valueFlag(
    oneOf('3.4', '3.5', '3.6', '3.7'),
    '',
    'Keep the cluster version from rising above this: 3.4 to 3.7. Replaces the limit that --join or an import from etcd sets.',
  ),
};
