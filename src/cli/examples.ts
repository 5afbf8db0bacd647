import { PROGRAMS, type ProgramName } from './programs.js';

/** Stands for the name of the program in an example. */
const PROGRAM = /\bPROGRAM\b/g;

/** Maps the oclif id of a command to the example command lines on its help page. */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  'alarm:disarm': ['PROGRAM alarm disarm'],
  'alarm:list': ['PROGRAM alarm list'],
  'auth:can-i': ['PROGRAM auth can-i alice read /app/settings'],
  'auth:disable': ['PROGRAM auth disable --user root'],
  'auth:enable': ['PROGRAM user add root\nPROGRAM auth enable'],
  'auth:status': ['PROGRAM auth status'],
  'backup:follow': ['PROGRAM backup follow --to backups --keep 1d:14'],
  'backup:list': ['PROGRAM backup list backups'],
  'backup:restore': [
    'PROGRAM backup restore backups --data-dir restored.etcd',
    '# All members of a Kubernetes cluster, as of a time\nPROGRAM backup restore backups --to-time 2026-01-31T12:00:00Z --all-members --for kubernetes --data-dir restored',
    '# Only some keys\nPROGRAM backup restore backups --into 127.0.0.1:2379 --prefix /app/ --dry-run',
  ],
  'backup:run': [
    'PROGRAM backup run --to backups --keep 1h:24,1d:14,1M:12',
    '# Without a file on this machine\nPROGRAM backup run --to - | ssh backup-host "cat > etcd.db.gz"',
  ],
  'backup:verify': [
    'PROGRAM backup verify backups --drill',
    '# Any snapshot of etcd\nPROGRAM backup verify snapshot.db --drill',
  ],
  batch: [
    'PROGRAM batch commands.txt',
    "# Go on after failures, and print each result as JSON\nprintf 'put a 1\\nget a\\n' | PROGRAM batch --keep-going --results",
  ],
  'bbolt:buckets': ['PROGRAM bbolt buckets backup.db'],
  'bbolt:check': ['PROGRAM bbolt check backup.db'],
  'bbolt:compact': ['PROGRAM bbolt compact -o smaller.db backup.db'],
  'bbolt:dump': ['PROGRAM bbolt dump backup.db 0'],
  'bbolt:get': ['PROGRAM bbolt get backup.db meta consistent_index'],
  'bbolt:info': ['PROGRAM bbolt info backup.db'],
  'bbolt:inspect': ['PROGRAM bbolt inspect backup.db'],
  'bbolt:keys': ['PROGRAM bbolt keys backup.db meta'],
  'bbolt:page': ['PROGRAM bbolt page backup.db 0'],
  'bbolt:page-item': ['PROGRAM bbolt page-item backup.db 3 0'],
  'bbolt:pages': ['PROGRAM bbolt pages backup.db'],
  'bbolt:stats': ['PROGRAM bbolt stats backup.db'],
  'bbolt:surgery:clear-page': [
    'PROGRAM bbolt surgery clear-page --pageId 12 --output repaired.db broken.db',
  ],
  'bbolt:surgery:clear-page-elements': [
    '# The elements 3 and 4 of page 12\nPROGRAM bbolt surgery clear-page-elements --pageId 12 --from-index 3 --to-index 5 --output repaired.db broken.db',
  ],
  'bbolt:surgery:copy-page': [
    'PROGRAM bbolt surgery copy-page --from-page 9 --to-page 12 --output repaired.db broken.db',
  ],
  'bbolt:surgery:freelist:abandon': [
    'PROGRAM bbolt surgery freelist abandon --output repaired.db broken.db',
  ],
  'bbolt:surgery:freelist:rebuild': [
    'PROGRAM bbolt surgery freelist rebuild --output repaired.db abandoned.db',
  ],
  'bbolt:surgery:meta:update': [
    'PROGRAM bbolt surgery meta update --meta-page 1 --fields root:16,freelist:8 --output repaired.db broken.db',
  ],
  'bbolt:surgery:meta:validate': ['PROGRAM bbolt surgery meta validate broken.db'],
  'bbolt:surgery:revert-meta-page': [
    'PROGRAM bbolt surgery revert-meta-page --output repaired.db broken.db',
  ],
  'bbolt:version': ['PROGRAM bbolt version'],
  'cert:inspect': [
    'PROGRAM cert inspect server.crt',
    'PROGRAM cert inspect https://127.0.0.1:2379 -w json',
  ],
  'check:datascale': ['PROGRAM check datascale --load s'],
  'check:perf': ['PROGRAM check perf --load s'],
  compaction: ['PROGRAM compaction 1000 --physical'],
  completion: [
    '# bash, in ~/.bashrc\nsource <(PROGRAM completion bash)',
    '# zsh, in ~/.zshrc after compinit\nsource <(PROGRAM completion zsh)',
    '# fish, once\nPROGRAM completion fish > ~/.config/fish/completions/PROGRAM.fish',
    '# PowerShell, in the file that $PROFILE names\nPROGRAM completion powershell | Out-String | Invoke-Expression',
  ],
  'data:du': [
    'PROGRAM data du default.etcd --depth 2',
    'PROGRAM data du backup.db --prefix /app/',
    '# Resources of Kubernetes\nPROGRAM data du backup.db --by kind',
  ],
  'db:verify': ['PROGRAM db verify backup.db'],
  defrag: [
    '# A stopped member\nPROGRAM defrag --data-dir default.etcd',
    '# All running members (not with etcdutl)\nPROGRAM defrag --cluster',
  ],
  del: [
    'PROGRAM del greeting',
    '# Look first, and keep a copy\nPROGRAM del /app/ --prefix --dry-run\nPROGRAM del /app/ --prefix --save-to app.jsonl',
  ],
  diff: [
    '# What changed since revision 1200\nPROGRAM diff 1200 --prefix /app/',
    '# What a backup has that the cluster has not\nPROGRAM diff backup.db --summary',
  ],
  doctor: [
    'PROGRAM doctor',
    '# A member that does not start\nPROGRAM doctor default.etcd',
    '# For somebody who cannot reach the cluster\nPROGRAM doctor --bundle doctor.json',
  ],
  'downgrade:cancel': ['PROGRAM downgrade cancel'],
  'downgrade:enable': ['PROGRAM downgrade enable 3.6'],
  'downgrade:validate': ['PROGRAM downgrade validate 3.6'],
  'dump-db:hash': ['PROGRAM dump-db hash default.etcd'],
  'dump-db:iterate-bucket': ['PROGRAM dump-db iterate-bucket default.etcd key --limit 10 --decode'],
  'dump-db:list-bucket': ['PROGRAM dump-db list-bucket default.etcd'],
  'dump-db:scan-keys': ['PROGRAM dump-db scan-keys default.etcd 100'],
  'dump-logs': [
    'PROGRAM dump-logs --start-index 5 default.etcd',
    'PROGRAM dump-logs --entry-type IRRPut -w json default.etcd',
    '# Kubernetes objects that were stored\nPROGRAM dump-logs -w k8s default.etcd',
  ],
  conformance: [
    'PROGRAM conformance --endpoints 127.0.0.1:2379',
    '# For a CI system, on a server that nobody else uses\nPROGRAM conformance --allow-compaction --allow-auth --junit results.xml',
  ],
  elect: ['PROGRAM elect leader host-1', 'PROGRAM elect leader --listen'],
  'dump-metrics': ['PROGRAM dump-metrics'],
  'endpoint:hashkv': ['PROGRAM endpoint hashkv --cluster'],
  'endpoint:health': ['PROGRAM endpoint health --cluster'],
  'endpoint:status': ['PROGRAM endpoint status --cluster -w table'],
  exec: [
    'PROGRAM exec -- npm test',
    '# A cluster of three members\nPROGRAM exec --members 3 -- go test ./...',
    '# With keys from a file\nPROGRAM get /app/ --prefix -w jsonl > keys.jsonl\nPROGRAM exec --seed keys.jsonl -- npm test',
  ],
  export: ['PROGRAM export default.etcd for-etcd'],
  'gateway:start': ['PROGRAM gateway start --endpoints 10.0.0.1:2379,10.0.0.2:2379'],
  get: [
    'PROGRAM get greeting',
    'PROGRAM get /app/ --prefix --keys-only',
    '# The earlier value\nPROGRAM get greeting --rev 2',
    '# One JSON object per key, with readable keys and values\nPROGRAM get /app/ --prefix -w jsonl',
    '# Kubernetes objects\nPROGRAM get /registry/pods/ --prefix -w k8s',
  ],
  'grpc-proxy:start': ['PROGRAM grpc-proxy start --endpoints 10.0.0.1:2379,10.0.0.2:2379'],
  hashkv: ['PROGRAM hashkv backup.db'],
  help: ['PROGRAM help'],
  history: ['PROGRAM history /app/settings', 'PROGRAM history /app/ --prefix --summary backup.db'],
  import: [
    'PROGRAM import app.jsonl',
    '# Copy keys to another cluster\nPROGRAM get /app/ --prefix -w jsonl | PROGRAM import - --endpoints other:2379',
  ],
  'lease:grant': ['PROGRAM lease grant 60'],
  'lease:keep-alive': ['PROGRAM lease keep-alive 694d71ddacfda227'],
  'lease:list': ['PROGRAM lease list'],
  'lease:revoke': ['PROGRAM lease revoke 694d71ddacfda227'],
  'lease:timetolive': ['PROGRAM lease timetolive 694d71ddacfda227 --keys'],
  link: ['PROGRAM link', 'PROGRAM link etcdctl --dir ~/bin'],
  lock: ['PROGRAM lock deployment ./deploy.sh'],
  'maintain:defrag': [
    'PROGRAM maintain defrag',
    '# Only members with much free space, without a question\nPROGRAM maintain defrag --min-free 45% --yes',
  ],
  'maintain:recover-space': ['PROGRAM maintain recover-space'],
  'make-mirror': ['PROGRAM make-mirror 10.0.0.9:2379 --prefix /app/'],
  'member:add': ['PROGRAM member add m4 --peer-urls http://10.0.0.4:2380 --learner'],
  'member:list': ['PROGRAM member list -w table'],
  'member:promote': ['PROGRAM member promote 8e9e05c52164694d'],
  'member:remove': ['PROGRAM member remove 8e9e05c52164694d'],
  'member:update': ['PROGRAM member update 8e9e05c52164694d --peer-urls http://10.0.0.5:2380'],
  migrate: ['PROGRAM migrate --data-dir default.etcd --target-version 3.6'],
  'move-leader': ['PROGRAM move-leader 8e9e05c52164694d'],
  options: ['PROGRAM options'],
  'pick-survivor': ['PROGRAM pick-survivor infra1.etcd infra2.etcd'],
  put: [
    'PROGRAM put greeting hello',
    'PROGRAM put greeting hello --lease 694d71ddacfda227',
    'PROGRAM put settings < settings.json',
  ],
  'role:add': ['PROGRAM role add app'],
  'role:delete': ['PROGRAM role delete app'],
  'role:get': ['PROGRAM role get app'],
  'role:grant-permission': ['PROGRAM role grant-permission app readwrite /app/ --prefix'],
  'role:list': ['PROGRAM role list'],
  'role:revoke-permission': ['PROGRAM role revoke-permission app /app/ --prefix'],
  serve: ['PROGRAM serve --data-dir default.etcd'],
  'snapshot:diff': [
    'PROGRAM snapshot diff before.db after.db',
    'PROGRAM snapshot diff backup.db 127.0.0.1:2379',
  ],
  'snapshot:restore': ['PROGRAM snapshot restore backup.db --data-dir restored.etcd'],
  'snapshot:save': ['PROGRAM snapshot save backup.db'],
  'snapshot:status': ['PROGRAM snapshot status backup.db -w table'],
  top: [
    'PROGRAM top --endpoints 127.0.0.1:2379',
    '# The keys in a snapshot\nPROGRAM top backup.db',
    '# For a script\nPROGRAM top -w json | jq .members',
  ],
  txn: [
    String.raw`printf 'version("greeting") = "1"\n\nput greeting again\n\nget greeting\n\n' | PROGRAM txn`,
  ],
  undelete: [
    'PROGRAM undelete /app/ --at 1200',
    '# Older than the last compaction\nPROGRAM undelete /app/ --from backup.db',
  ],
  'user:add': ['PROGRAM user add alice', 'PROGRAM user add alice --no-password'],
  'user:delete': ['PROGRAM user delete alice'],
  'user:get': ['PROGRAM user get alice --detail'],
  'user:grant-role': ['PROGRAM user grant-role alice app'],
  'user:list': ['PROGRAM user list'],
  'user:passwd': ['PROGRAM user passwd alice'],
  'user:revoke-role': ['PROGRAM user revoke-role alice app'],
  verify: ['PROGRAM verify --data-dir default.etcd'],
  version: ['PROGRAM version'],
  'wal:follow': ['PROGRAM wal follow default.etcd --prefix /app/'],
  'wal:grep': [
    'PROGRAM wal grep default.etcd --key /app/config',
    'PROGRAM wal grep default.etcd --prefix /app/ --kind delete_range,txn --user alice',
    'PROGRAM wal grep default.etcd --rev 1200..1300',
  ],
  'wal:replay': ['PROGRAM wal replay default.etcd --to 127.0.0.1:12379 --speed 10x'],
  'wal:stat': ['PROGRAM wal stat default.etcd --depth 2'],
  'wal:verify': ['PROGRAM wal verify default.etcd'],
  watch: [
    'PROGRAM watch greeting',
    'PROGRAM watch /app/ --prefix --prev-kv',
    `PROGRAM watch greeting -- sh -c 'echo "$ETCD_WATCH_KEY has changed"'`,
  ],
};

/** Returns the examples for a command, with the program's name filled in. */
export function commandExamples(program: ProgramName, id: string): string[] {
  const { root } = PROGRAMS[program];
  const full = root === undefined ? PROGRAM : new RegExp(`\\bPROGRAM ${root}\\b`, 'g');
  return (EXAMPLES[id] ?? []).map((text) => text.replace(full, program).replace(PROGRAM, program));
}
