import type { Declarations } from './declaration.js';

/** The verdicts about the contents of members' data directories. */
export const DATA_VERDICTS = {
  'data-damaged': {
    severity: 'critical',
    summary:
      'The member cannot start, or would lack data: see [data directories](doctor.md#data-directories)',
    remedy: 'chooses the recovery with the least data loss',
  },
  'two-databases': {
    severity: 'critical',
    summary:
      'A directory has the databases of both etcd and etcdkit, and [its WAL does not decide](data-directory.md#the-database-must-belong-to-the-wal) between them',
    remedy: 'compares their keys',
  },
  'data-differs': {
    severity: 'critical',
    summary:
      'The keys, leases, users or roles in a directory differ from those in another, and neither its WAL nor a third member proves it right',
    remedy: 'replaces the member, or salvages all',
  },
  'data-emptied': {
    severity: 'critical',
    summary: 'A member that has run in its cluster was started on an empty directory',
    remedy: 'replaces the member',
  },
  'cluster-emptied': {
    severity: 'critical',
    summary:
      "A test restore of the context's backups has found that the cluster [came back empty](timelines.md#a-cluster-that-comes-back-empty)",
    remedy: 'repeats it, which prints the commands to restore',
  },
  'data-empty': {
    severity: 'critical',
    summary: 'A directory has no data, as after a failed join, and the cause is unknown',
    remedy: 'runs the doctor with more evidence',
  },
  'data-copied': {
    severity: 'critical',
    summary: "A member has a copy of another member's directory",
    remedy: 'replaces the member',
  },
  'data-rolled-back': {
    severity: 'critical',
    summary:
      'One member was restored while the others kept running, or its log shows that its files went back in time',
    remedy: 'replaces the member',
  },
  'keys-differ': {
    severity: 'critical',
    summary: "A member has keys that differ from the other members' keys",
    remedy: "replaces that member's data",
  },
  'at-rest-key-wrong': {
    severity: 'critical',
    summary:
      'The EncryptionConfiguration of the API server of `--kubeadm` or `--static-pod` is invalid, or does not read a sample of the stored objects',
    remedy: 'corrects the file, or restores the earlier keys',
  },
  repairing: {
    severity: 'critical',
    summary:
      'An etcdkit member [repairs its database](data-directory.md#a-damaged-database), and refuses calls meanwhile',
    remedy:
      'shows whether the other members run, or [restores a backup](doctor.md#when-every-member-is-damaged)',
  },
  'wrong-owner': {
    severity: 'critical',
    summary: "The user who owns a member's files cannot write some of them",
    remedy: 'runs `chown`',
  },
  'history-damaged': {
    severity: 'warning',
    summary: 'An etcdkit member has a damaged old WAL file, which it does not read at startup',
    remedy: 'starts the member',
  },
} satisfies Declarations;
