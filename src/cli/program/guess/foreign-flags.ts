/**
 * What git, kubectl, restic, redis-cli, Consul and etcd v2 call our flags. If a user types such a
 * flag, the error suggests the line with ours.
 *
 * Each key is the name of one of our flags, and applies to all commands that have this flag. Each
 * entry lists foreign spellings, separated by `|`. After `=>` comes the value that our flag gets,
 * in which VALUE stands for the typed value: `--port 2379` becomes `--endpoints 127.0.0.1:2379`. If
 * a spelling occurs under several of a command's flags, the first one counts.
 */
export const FLAGS_KNOWN_AS: Readonly<Record<string, readonly string[]>> = {
  'write-out': [
    '-o|--output|--format|--out|--output-format|--pretty',
    '--json => json',
    '--yaml => yaml',
    '--csv => csv',
    '--table => table',
    '--detailed|--extended => fields',
  ],
  'print-value-only': ['--raw|--value-only|--values-only|--value|--values'],
  'keys-only': ['--keys|--name-only|--names'],
  'count-only': ['--count'],
  summary: ['--oneline|--stat|--name-only|--name-status|--shortstat|--brief'],
  prefix: ['-r|-R|--recursive|--recurse'],
  rev: ['--revision|--version|--index|--after-index|--commit|--at-rev|--to-revision'],
  'end-rev': ['--to'],
  since: ['--after|--newer-than'],
  until: ['--before|--older-than'],
  time: ['--at|--date|--as-of|--at-time|--to-time'],
  limit: ['-n|--max-count|--tail|--count|--last|--max|--head'],
  depth: ['--max-depth'],
  separator: ['--delimiter'],
  order: ['--reverse => DESCEND'],
  'sort-by': ['--sort => KEY'],
  consistency: ['--stale|--serializable => s', '--quorum|--consistent => l'],
  'ignore-case': ['--case-insensitive'],
  'dry-run': ['--pretend|--noop|--simulate|--preview|--plan|--what-if|--check'],
  overwrite: ['-f|--force|--replace|--clobber'],
  yes: ['--force|--assume-yes|--auto-approve|--no-confirm|--confirm'],
  'prev-kv': ['--with-value|--previous'],
  lease: ['--session'],
  cluster: ['-A|--all|--all-members|--members'],
  to: ['--target|--into|--dest|--destination|--output-dir|--backup-dir'],
  from: ['--repo|--repository|--source|--file|--snapshot|--backup|--db|--data-dir'],
  'data-dir': ['--target|--to|--dir|--directory|--dest'],
  'passphrase-file': ['--password-file'],
  'encryption-provider-config': ['--encryption-config'],
  keep: ['--keep-minutely => 1min:VALUE'],
  quiet: ['-q|--silent|--no-progress'],
  schedule: ['--cron'],
  drill: ['--restore|--test-restore'],
  members: ['--nodes|--size|--replicas|--cluster-size'],
  kind: ['--type|--resource'],
  selector: ['--label|--labels'],
  learner: ['--non-voter'],
  'peer-urls': ['--peer-url|--address'],
  endpoints: [
    '-C|-s|-H|--peers|--host|--hosts|--server|--url|--addr|--address|--http-addr',
    '--port => 127.0.0.1:VALUE',
  ],
  cacert: ['--ca-file|--ca|--ca-cert|--certificate-authority|--trusted-ca-file'],
  cert: ['--cert-file|--client-cert|--client-certificate'],
  key: ['--key-file|--client-key'],
  'insecure-skip-tls-verify': ['-k|--insecure|--insecure-tls|--tls-skip-verify'],
  user: ['-u|--username|--login'],
  password: ['--pass'],
  'auth-jwt-token': ['--token'],
  'command-timeout': ['--timeout|--total-timeout|--request-timeout'],
  context: ['--profile|--ctx'],
};

/**
 * Switches of other tools that can be dropped from a suggested line, because they only change the
 * look of the output, or ask for what our commands do anyway.
 */
export const NEEDLESS_FLAGS: readonly string[] = [
  ...['-a', '-A', '--all', '--all-namespaces', '-l', '--long', '-1', '-p', '--patch', '--graph'],
  ...['-v', '--verbose', '--color', '--no-color', '--no-pager', '--no-headers'],
  ...['--no-sync', '--sort', '--forever', '--prune', '--read-data', '--dev', '--unified', '-E'],
  ...['-R', '--recursive', '--recurse'],
];
