import { NEEDLE_KEY } from '../data/shapes.js';
import { DIFFERS, JUDGES, likeEtcdctl, type Row, row } from './row.js';

const READS: readonly Row[] = [
  likeEtcdctl('snapshot save out/s'),
  likeEtcdctl('endpoint hashkv'),
  likeEtcdctl('endpoint health'),
  likeEtcdctl('endpoint status'),
  row('doctor', JUDGES),
  row(`wait ${NEEDLE_KEY}`),
  row(`batch <<<'get ${NEEDLE_KEY}'`),
  row('del / --prefix --dry-run', { peer: 'etcdctl get / --prefix --count-only -w fields' }),
  row('mv /app/ /moved/ --prefix --dry-run'),
  row('import all.json --without-leases --yes --to $EMPTY'),
  row('make-mirror $EMPTY --once --with-leases'),
  row('make-mirror $EMPTY --verify', DIFFERS),
];

const MEMBER = 'etcdctl member list | cut -d, -f1 >out/id';
const LEASE = { before: "etcdctl lease grant 600 | cut -d' ' -f2 >out/id" };

/** Each of these leaves a few keys, users or roles behind, which no later row minds. */
const SMALL_WRITES: readonly Row[] = [
  likeEtcdctl('put /scratch value'),
  likeEtcdctl('del /scratch', { before: 'etcdctl put /scratch value' }),
  likeEtcdctl("txn <<<$'\\nput /scratch value\\n\\n\\n'"),
  row('edit /scratch --yes', { before: 'etcdctl put /scratch value' }),
  likeEtcdctl('lock /scratch true'),
  likeEtcdctl('elect /scratch proposal', { until: 'proposal' }),
  likeEtcdctl('lease grant 600'),
  likeEtcdctl('lease keep-alive --once 1'),
  likeEtcdctl('lease revoke $(<out/id)', LEASE),
  likeEtcdctl('alarm disarm'),
  likeEtcdctl('move-leader $(<out/id)', { before: MEMBER }),
  row('role add a'),
  row('role delete b', { before: 'etcdctl role add b' }),
  row('role grant-permission app read /scratch'),
  row('role revoke-permission app /c', { before: 'etcdctl role grant-permission app read /c' }),
  row('user add a:secret'),
  row('user delete b', { before: 'etcdctl user add b --no-password' }),
  row('user passwd alice --interactive=false <<<secret'),
  row('user grant-role alice app'),
  row('user revoke-role alice c', {
    before: 'etcdctl role add c && etcdctl user grant-role alice c',
  }),
];

const LARGE_WRITES: readonly Row[] = [
  likeEtcdctl('del /app/ --prefix'),
  row('del /app/ --prefix --save-to out/deleted.jsonl'),
  likeEtcdctl('compaction $LAST --physical'),
  likeEtcdctl('defrag'),
  row('maintain defrag --yes'),
  row('maintain recover-space --yes'),
].map((each) => ({ ...each, spoils: true }));

const ROOT = 'etcdctl user add root:secret && etcdctl user grant-role root root';
/**
 * etcd 3.7.1 panics at a downgrade that comes before a new cluster has its version. The storage
 * version is set after that.
 */
const HAS_VERSION =
  'until etcdctl endpoint status -w json | grep storageVersion.:.3 || ((SECONDS > 60)); do sleep 0.05; done';
/** The minor version before that of the real etcd. */
const OLDER = `${HAS_VERSION} && etcdctl version | awk -F. 'NR == 1 { print "3." $2 - 1 }' >out/version`;
/** Members only talk to the bench's own ports, also those that never start. */
const LEARNER = 'member add second --learner --peer-urls http://$CLUSTER';

/** These change what kind of cluster it is, whatever its keys are. */
const SETTINGS: readonly Row[] = [
  row('auth enable', { before: ROOT }),
  row('auth disable --user root:secret', { before: `${ROOT} && etcdctl auth enable` }),
  row(LEARNER),
  row('member remove $(<out/id)', {
    before: `etcdctl ${LEARNER} | awk 'NR == 1 { print $2 }' >out/id`,
  }),
  row('member update $(<out/id) --peer-urls http://$CLUSTER', { before: MEMBER }),
  row('downgrade validate $(<out/version)', { before: OLDER }),
  row('downgrade enable $(<out/version)', { before: OLDER }),
  row('downgrade cancel', { before: `${OLDER} && etcdctl downgrade enable $(<out/version)` }),
  row('conformance'),
].map((each) => ({ ...each, isOnEmpty: true }));

/** The uses of a running cluster alone. Those that write come last. */
export const CLUSTER_ROWS: readonly Row[] = [
  ...READS,
  ...SETTINGS,
  ...SMALL_WRITES,
  ...LARGE_WRITES,
];
