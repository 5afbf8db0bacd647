/** The beginning of `etcdkit --help`. */
export const FOUR_USES = `etcd, etcdctl and etcdutl in one program.

Back up from a script
  etcdkit backup run --to /backups         make a checked backup
  etcdkit backup verify /backups           check that it is still sound

Debug a cluster
  etcdkit doctor                           why it is slow, full or down
  etcdkit history --since 10m              what changed; "revert" takes it back
  etcdkit ls /app/                         what is there; "grep" searches it
  etcdkit batch                            a prompt that completes commands and keys

Inspect a write-ahead log
  etcdkit wal grep KEY --from DATA_DIR     who wrote a key
  etcdkit verify --data-dir DATA_DIR       whether the files of a member are damaged

Test in CI
  etcdkit exec -- ./run-tests.sh           run a program with a temporary server`;
