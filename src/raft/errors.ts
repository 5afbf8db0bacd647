const TEXTS = {
  Compacted: 'requested index is unavailable due to compaction',
  SnapshotOutOfDate: 'requested index is older than the existing snapshot',
  Unavailable: 'requested entry at index is unavailable',
  SnapshotTemporarilyUnavailable: 'snapshot is temporarily unavailable',
  ProposalDropped: 'raft proposal dropped',
  StepLocalMessage: 'raft: cannot step raft local message',
  StepPeerNotFound: 'raft: cannot step as peer not found',
} as const;

export type RaftErrorCode = keyof typeof TEXTS;

/** An expected error that callers handle. The texts are etcd's. */
export class RaftError extends Error {
  readonly code: RaftErrorCode;

  constructor(code: RaftErrorCode) {
    super(TEXTS[code]);
    this.name = 'RaftError';
    this.code = code;
  }
}

/** The current configuration does not allow this configuration change, or its type is unknown. */
export class ConfChangeError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'ConfChangeError';
  }
}

/**
 * An invariant is violated, because of a bug, an invalid configuration or a faulty disk. The member
 * must stop, because it could otherwise lose acknowledged data.
 */
export class RaftInvariantError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'RaftInvariantError';
  }
}

/** The leader has committed entries that this member acknowledged but does not have. */
export class LogTooShortError extends RaftInvariantError {}
