import { DELETED_NAMESPACE } from '../data/kubernetes-shape.js';
import { NEEDLE, NEEDLE_KEY } from '../data/shapes.js';
import { DIFFERS, KUBERNETES, likeEtcdctl, type Row, row, titleOf } from './row.js';

/** What `--from` names for each source. */
const SOURCES = { cluster: '$CLUSTER', snapshot: 'new.db', directory: 'dir', store: 'store' };
type Source = keyof typeof SOURCES;

const ALL = Object.keys(SOURCES) as Source[];
const FILES: readonly Source[] = ['snapshot', 'directory', 'store'];
/** Further forms of a command run on these only, because all files have one reader. */
const TWO: readonly Source[] = ['cluster', 'snapshot'];

/** Returns the row for each source. Its peer asks a cluster. */
function through(sources: readonly Source[], base: Row): Row[] {
  return sources.map((source) => {
    const isCluster = source === 'cluster';
    const from = base.command.includes('$SOURCE') || isCluster ? '' : ` --from ${SOURCES[source]}`;
    return {
      ...base,
      command: base.command.replaceAll('$SOURCE', SOURCES[source]) + from,
      title: `${titleOf(base)} [${source}]`,
      isRestoredForPeer: !isCluster,
    };
  });
}

function page(name: string, ...routes: string[]): Row {
  return row('ui', { title: `ui, ${name}`, routes: ['overview', ...routes] });
}

const KEYS: readonly Row[] = [
  ...through(ALL, likeEtcdctl(`get ${NEEDLE_KEY}`)),
  ...through(ALL, likeEtcdctl('get / --prefix -w json')),
  ...through(ALL, likeEtcdctl('get / --prefix --limit 10')),
  ...through(ALL, likeEtcdctl('get /app/config --rev $MID')),
  ...through(TWO, likeEtcdctl('get / --prefix --count-only -w fields')),
  ...through(TWO, likeEtcdctl('get / --prefix --keys-only')),
  ...through(TWO, likeEtcdctl('get / --prefix --sort-by MODIFY --order DESCEND --limit 10')),
  ...['jsonl', 'yaml', 'csv'].flatMap((format) =>
    through(['cluster'], row(`get / --prefix -w ${format}`)),
  ),
  ...through(TWO, row('get /registry/pods/ --prefix -w k8s', KUBERNETES)),
  ...through(TWO, row('get -n team-1 --keys-only', KUBERNETES)),
  ...through(TWO, row('get --kind pods -l app=web --keys-only', KUBERNETES)),
  ...through(
    ALL,
    row('ls /app/', { peer: 'etcdctl get /app/ --prefix --keys-only | cut -d/ -f3 | uniq' }),
  ),
  ...through(ALL, row(`grep ${NEEDLE}`, { peer: `etcdctl get / --prefix | grep -a ${NEEDLE}` })),
  ...through(ALL, row('data du')),
  ...through(['snapshot'], row('data du --depth 50')),
  ...through(['snapshot'], row('data du --by kind', KUBERNETES)),
  ...through(ALL, row('holders')),
  ...through(ALL, row('top')),
  ...through(ALL, row('manifests -n team-1 --omit-secrets --to out/m', KUBERNETES)),
  ...through(['snapshot'], row('manifests --omit-secrets --to out/m', KUBERNETES)),
];

const HISTORY: readonly Row[] = [
  ...through(ALL, row('history /app/config')),
  ...through(ALL, row('history --fields --limit 20')),
  ...through(TWO, row('history / --prefix --summary')),
  ...through(TWO, row('history --actions --limit 20')),
  // Of a long history only the latest actions are kept, which the command says with 7.
  ...through(['snapshot'], row('history / --prefix --actions', { answers: [7] })),
  ...through(TWO, row('history -n team-1 --summary', KUBERNETES)),
  ...through(TWO, row(`grep ${NEEDLE} --history`)),
  ...through(['cluster'], row('diff --rev $MID --summary', DIFFERS)),
  ...through(FILES, row('diff --rev $MID --to $LAST --summary', DIFFERS)),
  ...through(['snapshot'], row('diff --summary')),
  ...through(
    ['cluster'],
    likeEtcdctl('watch /app/ --prefix --rev 1', { until: `the last ${NEEDLE}` }),
  ),
];

/** These write to an empty cluster or only plan, so the data stays as it is. */
const RESTORES: readonly Row[] = [
  ...through(ALL, row('cp /app/ --prefix --with-leases --yes --to $EMPTY')),
  ...through(ALL, row('undelete /app/gone/1 --exact --dry-run')),
  ...through(ALL, row(`undelete -n ${DELETED_NAMESPACE} --dry-run`, KUBERNETES)),
  ...through(['snapshot'], row('undelete / --prefix --with-leases --settle 0s --yes --to $EMPTY')),
  ...through(ALL, row('revert /app/config --dry-run')),
  ...through(['cluster'], row('revert --rev $LAST --dry-run')),
  ...through(TWO, row('revert /app/ --prefix --start-rev $((MID + 1)) --keep-existing --dry-run')),
  ...through(
    ['cluster'],
    row('revert --all-keys --start-rev $((MID + 1)) --keep-existing --dry-run'),
  ),
];

const STORED_STATE: readonly Row[] = [
  ...[
    'auth status',
    'member list',
    'role get app',
    'role list',
    'user get alice',
    'user list',
  ].flatMap((args) => through(ALL, likeEtcdctl(args))),
  ...through(ALL, row('auth can-i alice read /app/config')),
  // Only a full backup has the alarms and all leases. After it, a store says so with 7.
  ...through([...TWO, 'directory'], likeEtcdctl('alarm list')),
  ...through(['store'], row('alarm list --rev $MID')),
  ...['lease list', 'lease timetolive 1 --keys'].flatMap((args) => [
    ...through([...TWO, 'directory'], likeEtcdctl(args)),
    ...through(['store'], likeEtcdctl(args, { answers: [7] })),
  ]),
];

const PAGES: readonly Row[] = [
  page('changes', 'activity', 'changes', 'actions', `change?key=${NEEDLE_KEY}&rev=$LAST`),
  page(
    'keys',
    'point?at=$LAST',
    'level?prefix=/app/',
    'deleted?prefix=/app/',
    'value?key=/app/config',
    'history?key=/app/config',
  ),
  page('search', `search?q=${NEEDLE}`),
  page('space', 'space'),
  page('health', 'health'),
].flatMap((each) => through(ALL, each));

const LIBRARY: readonly Row[] = [
  ...through(ALL, { command: 'library openSource $SOURCE' }),
  ...through(ALL, { command: 'library history $SOURCE' }),
  ...through(ALL, { command: 'library diff old.db $SOURCE' }),
  ...through(FILES, { command: 'library planRestore $SOURCE $EMPTY' }),
  ...through(['snapshot'], { command: 'library applyRestore $SOURCE $EMPTY' }),
];

/** The uses that can read any source. None of them writes to `$CLUSTER`. */
export const SOURCE_ROWS: readonly Row[] = [
  ...KEYS,
  ...HISTORY,
  ...RESTORES,
  ...STORED_STATE,
  ...PAGES,
  ...LIBRARY,
];
