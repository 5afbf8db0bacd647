import type { Clock } from '../../base/platform/time/clock.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import { RawNode } from '../../raft/raw-node.js';
import type { ConfState } from '../../raft/types.js';
import { BackendDamageError } from '../../storage/backend/backend.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import { Quota } from '../alarm/quota.js';
import { Authorizer } from '../auth/authorizer.js';
import { writeHistory } from '../history/history-file.js';
import { LocalMember } from '../local-member.js';
import { raftLogger } from '../raft-loop/raft-logger.js';
import {
  finishRecovery,
  isOneOfTwo,
  type Rejoining,
  recordLoss,
} from '../repair/recovery-record.js';
import { WatchHub } from '../watch/watch-hub.js';
import { reportMismatch } from './check-import.js';
import type { LogSource } from './log-source.js';
import type { OpeningOptions, OpenMemberOptions } from './open-member-options.js';
import { otherUrls } from './remote-members.js';
import type { RestoredState } from './restore-state.js';
import { snapshotFiles } from './snapshot-files.js';

/** Maximum size of the entries in one append message, in bytes. */
const MAX_MESSAGE_BYTES = 1024 * 1024;
/** Maximum number of unacknowledged append messages per member. */
const MAX_INFLIGHT_MESSAGES = 512;

/** The log, open for writing. */
export interface OpenedLog {
  /** The configuration that Raft starts with. */
  readonly confState: ConfState;
  readonly storage: MemoryStorage;
  readonly wal: WalWriter;
}

/** A member and its watchers. */
export interface CreatedMember {
  readonly member: LocalMember;
  readonly watches: WatchHub;
  /** The Raft state machine of the member, for tests that inspect it. */
  readonly node: RawNode;
}

/**
 * Creates a member from its state and its log. The member closes the state and the log when it
 * stops.
 */
export function createMember(
  options: OpeningOptions,
  source: LogSource,
  state: RestoredState,
  log: OpenedLog,
): CreatedMember {
  const { fs, clock, logger, settings, metrics, directories } = options;
  const { backend, store, lessor, auth } = state;
  const { memberId } = source.identity;
  const node = createNode(options, memberId, log.storage, source.rejoining);
  source.bootstrap(node);
  const watches = new WatchHub({
    history: store,
    clock: outlivingDamage(clock),
    metrics: metrics?.watch,
  });
  store.setChangeListener((change) => watches.notify(change));
  state.following.onRevisionBump = () => watches.resyncAll();
  const member = new LocalMember({
    ...state,
    ...log,
    settings,
    clock,
    logger,
    node,
    authorizer: new Authorizer(auth, lessor),
    quota: new Quota(settings.quotaBackendBytes, () => backend.size().allocated),
    snapshotIndex: source.start.index,
    snapshotFiles: snapshotFiles(
      {
        fs,
        clock,
        logger,
        directory: directories.snap,
        metrics,
        onInstalled: () => reportMismatch(options, state.backend),
      },
      { ...state, fs, clock, onReplaced: () => watches.resyncAll() },
    ),
    createTransport: options.createTransport,
    calls: options.calls,
    knownPeers: {
      members: [...source.remotes, ...source.firstMembers],
      urls: otherUrls(options.initialCluster.peerUrls, options.initialCluster.name),
    },
    catchingUp: source.rejoining && {
      term: source.rejoining.term,
      finish: () => finishRecovery(options),
    },
    recordLoss: (evidence, witness) => recordLoss(options, evidence, witness),
    history: options.history,
    saveHistory: (history) => writeHistory(options, history),
    onFatal: options.onFatal,
    metrics: metrics?.member,
  });
  for (const { id, peerUrls } of source.remotes) {
    if (id !== memberId) member.transport.addRemote(id, peerUrls);
  }
  for (const { id, peerUrls } of source.firstMembers) {
    if (id !== memberId) member.transport.addPeer(id, peerUrls);
  }
  return { member, watches, node };
}

/**
 * Returns a clock for work that reads the backend outside of a request. Damage ends that work but not
 * the process: the backend has already reported it, and the member is stopping.
 */
function outlivingDamage(clock: Clock): Pick<Clock, 'defer' | 'monotonicMillis'> {
  return {
    monotonicMillis: () => clock.monotonicMillis(),
    defer: (work) =>
      clock.defer(() => {
        try {
          work();
        } catch (error) {
          if (!(error instanceof BackendDamageError)) throw error;
        }
      }),
  };
}

export function createNode(
  options: OpenMemberOptions,
  id: bigint,
  storage: MemoryStorage,
  rejoining?: Rejoining,
): RawNode {
  const { random, logger, settings } = options;
  return new RawNode({
    ...settings,
    id,
    electionTick: settings.electionTicks,
    heartbeatTick: 1,
    storage,
    random,
    logger: raftLogger(logger),
    asyncStorageWrites: true,
    maxSizePerMessage: MAX_MESSAGE_BYTES,
    maxInflightMessages: MAX_INFLIGHT_MESSAGES,
    checkQuorum: true,
    abstainUntilTerm: rejoining?.term ?? 0,
    keepsVote: rejoining !== undefined && isOneOfTwo(rejoining.peers),
  });
}
