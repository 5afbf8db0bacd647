/**
 * Says which code shares a file. A start pays for each byte that it loads and for each file, so code
 * that is used together is kept together.
 *
 * A bundle has the files and folders of src/ that it names, and all that they import, except what an
 * earlier bundle has. Rolldown finds a place for the rest, mostly packages that are loaded on
 * demand. A poor choice here only costs time.
 */

/** What `get` needs, and so nearly every command. */
const CLIENT_COMMANDS = [
  'cli/program/main.ts',
  'cli/bases/client-command.ts',
  'cli/catalog/program-tree.ts',
  'cli/catalog/manifest.ts',
  'cli/etcdctl/kv/get.ts',
  'cli/read/get-flags.ts',
  'cli/output/output.ts',
  'base/shell-word.ts',
  'base/go-json.ts',
  'base/counted.ts',
  'base/operation.ts',
];

const TOOLS = {
  files: ['base/platform/files', 'base/platform/locks'],
  tls: ['client/transport/verify-server.ts', 'cli/connection/tls-options.ts'],
  databases: ['tools/files/database', 'tools/files/keys/live-entries.ts'],
  wal: ['storage/offline/log-reader.ts', 'tools/replay/outcomes/member-log.ts'],
  decoding: ['tools/decoding/selection-scan.ts', 'cli/output/record-printer.ts'],
  stores: [
    'tools/stores/open-store.ts',
    'tools/stores/no-backups.ts',
    'tools/backup/stores',
    'tools/backup/inventory.ts',
    'tools/backup/backup-error.ts',
    'tools/backup/metrics/outcome-recorder.ts',
  ],
  storage: ['tools/files/snapshot-restore/data-directories.ts'],
  reading: [
    'tools/read/read.ts',
    'tools/sources/cluster-source.ts',
    'cli/bases/source-command.ts',
    'cli/sources/source-flags.ts',
    'cli/salvage/member-findings.ts',
  ],
  replay: [
    'tools/replay/examination/parts.ts',
    'tools/replay/examination/later-changes.ts',
    'tools/replay/state',
  ],
  listing: ['tools/backup/listing/list-backups.ts'],
  backup: ['tools/backup/making', 'tools/backup/retention', 'tools/backup/metrics'],
  history: [
    'tools/backup/reading',
    'tools/sources/open/places.ts',
    'tools/sources/open/stored-history.ts',
    'tools/sources/history',
    'tools/sources/open-files.ts',
    'tools/sources/log-source.ts',
  ],
  yaml: ['../node_modules/yaml', 'base/bounded-yaml.ts'],
  writing: ['tools/kubernetes/objects', 'tools/write/actions'],
};

/** One file, so that the calls of a request do not pass through the exports of others. */
const SERVER = ['server/serve.ts', 'storage/backend/lmdb.ts'];

export const BUNDLES = {
  program: {
    client: CLIENT_COMMANDS,
    help: ['cli/catalog', 'cli/program/guess', 'cli/program/own-report.ts'],
    ...TOOLS,
  },
  server: { server: SERVER },
  library: { client: ['client/public-client.ts'], ...TOOLS },
};
