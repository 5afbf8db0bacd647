import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../args/flag-set.js';

const LOCAL_PEER = 'http://localhost:2380';

/** Flags of the commands that create a data directory from a snapshot. */
export const RESTORE_FLAGS = {
  'data-dir': valueFlag('string', '', 'data directory to create'),
  'wal-dir': valueFlag('string', '', 'directory for the WAL, to keep it outside --data-dir'),
  'initial-cluster': valueFlag(
    'string',
    `default=${LOCAL_PEER}`,
    'all members of the new cluster, as NAME=PEER_URL,...',
  ),
  'initial-cluster-token': valueFlag(
    'string',
    'etcd-cluster',
    'token that distinguishes the new cluster from others; the same for all its members',
  ),
  'initial-advertise-peer-urls': valueFlag(
    'string',
    LOCAL_PEER,
    'URLs at which the other members will reach this one',
  ),
  name: valueFlag(
    'string',
    'default',
    'name of this member in --initial-cluster or, under the name etcdkit, in the backup',
  ),
  'skip-hash-check': boolFlag(
    'do not check the hash at the end of the file; a database from a data directory has none',
  ),
  'initial-memory-map-size': valueFlag(
    'uint',
    '10737418240',
    'has no effect, because the file is not mapped into memory',
  ),
  'bump-revision': valueFlag(
    'uint',
    '0',
    'add this number to the revision, so that clients never see it go back. Under the name etcdkit, the data of Kubernetes gets a bump unless this is given; 0 keeps its revisions',
  ),
  'mark-compacted': boolFlag(
    'mark all revisions before the bumped one as compacted, so that watchers start afresh; only with --bump-revision, which needs it',
  ),
  'disable-auth': boolFlag(
    'disable authentication in the new directory, for a lost root password; users and roles stay. Give it for all members',
  ),
  format: valueFlag(
    'string',
    'etcd',
    'Format of the directory: etcd (for etcd and for etcdkit, which imports the database when it first starts), or etcdkit (only for etcdkit, without an import)',
    { values: ['etcd', 'etcdkit'] },
  ),
};

export type RestoreFlags = ParsedArguments<typeof RESTORE_FLAGS>['flags'];
