import { keyBytes } from '../../../base/bytes.js';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { wireMember } from '../../../member/membership/member.js';
import { changesAlarms } from '../../../member/replay/outcomes/log-survey.js';
import { type LoggedRequest, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { AlarmType, type ResponseHeader } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { uncommittedWarning } from '../../replay/examination/later-changes.js';
import { Completeness, damageShortfall } from '../../sources/completeness.js';
import type { Source } from '../../sources/open/open-source.js';
import { addGrantorsOfWal } from '../leases/lease-grantors.js';
import { type LeaseSurvey, NO_KEYS } from '../leases/lease-survey.js';
import type { ClusterState, LeaseTimes } from './cluster-state.js';
import { type LatestState, latestState } from './latest-state.js';
import { openStateFiles, type StateFiles, type StateOptions } from './state-files.js';
import { storedMembers } from './stored-members.js';

/** etcd raises a shorter TTL to this, with its default `--election-timeout`. */
const DEFAULT_MINIMUM_TTL_SECONDS = 2;

/** The parts of the state, each with a test for the requests that may change it. */
const CHANGES = {
  members: ({ kind }) => kind === 'conf' || kind === 'clusterMemberAttrSet',
  leases: ({ kind }) => kind === 'leaseGrant' || kind === 'leaseRevoke',
  keys: (logged) => operationOf(logged) !== undefined,
  alarms: (logged) => 'caller' in logged && changesAlarms(logged),
  users: ({ kind }) => /^auth[A-Z]/.test(kind) && !/(Get|List|Status)$/.test(kind),
} satisfies Record<string, (logged: LoggedRequest) => boolean>;
type Part = keyof typeof CHANGES;

/** Answers from a data directory, a snapshot or a backup what a member would answer. */
export class StoredState implements ClusterState {
  /** Its ids and its term are 0 for a database alone, which does not record them. */
  readonly header: ResponseHeader;
  readonly #source: Source;
  readonly #files: StateFiles;
  readonly #latest: LatestState;
  readonly #shortfalls: readonly Shortfall[];
  readonly #read = new Set<Part>();

  private constructor(
    source: Source,
    files: StateFiles,
    latest: LatestState,
    shortfalls: readonly Shortfall[],
  ) {
    this.#source = source;
    this.#files = files;
    this.#latest = latest;
    this.#shortfalls = shortfalls;
    const { identity, hardState } = files.wal?.log.reader.outline ?? {};
    const { fullBackup } = source;
    this.header = {
      clusterId: identity?.clusterId ?? BigInt(`0x${fullBackup?.clusterId || 0}`),
      memberId: identity?.memberId ?? BigInt(`0x${fullBackup?.memberId || 0}`),
      revision: latest.revision,
      raftTerm: hardState?.term ?? fullBackup?.position.term ?? 0,
    };
  }

  /** @throws ToolError, NoLogError, and the errors of `openDatabase` */
  static async open(
    source: Source,
    options: Pick<StateOptions, 'walDirectory' | 'onNotice' | 'onProgress'>,
  ): Promise<StoredState> {
    const cleanups = new CleanupStack();
    const shortfalls: Shortfall[] = [];
    try {
      const files = await openStateFiles({
        ...options,
        fs: nodeFs,
        path: await source.path(),
        name: source.name,
        temporary: await source.temporaryDirectory(),
        cleanups,
        report: (each) => shortfalls.push(each),
      });
      return new StoredState(source, files, await latestState(files), shortfalls);
    } catch (error) {
      await cleanups.unwind();
      throw error;
    }
  }

  async members() {
    const members = await storedMembers(this.#files, this.#replayFor('members'));
    // As in etcd, this header has no revision.
    return { header: { ...this.header, revision: 0 }, members: members.map(wireMember) };
  }

  async leases() {
    const leases = [...this.#replayFor('leases').lessor.all()].map(({ id }) => ({ ID: id }));
    if (leases.length > 1)
      this.#files.onNotice(
        'The leases are sorted by id, because no file has their remaining time.',
      );
    return { header: this.header, leases: leases.sort((a, b) => (a.ID < b.ID ? -1 : 1)) };
  }

  async lease(ID: bigint, withKeys: boolean): Promise<LeaseTimes> {
    const { header } = this;
    const grantedTTL = this.#replayFor('leases').lessor.get(ID)?.ttlSeconds;
    const revision = this.#source.backup?.revision;
    if (grantedTTL === undefined && this.#isRebuilt) {
      throw new ToolError(
        'failed',
        `the lease had no key at revision ${revision}, so the backups do not show whether it existed`,
      );
    }
    if (grantedTTL === undefined) return { header, ID, TTL: -1, grantedTTL: 0, keys: [] };
    if (grantedTTL < DEFAULT_MINIMUM_TTL_SECONDS && !this.#files.facts?.leases.has(ID)) {
      const text =
        'this is the TTL that was requested. The member may have raised it to 1.5 times its --election-timeout.';
      this.#files.report({ kind: 'unconfirmed', text });
    }
    if (withKeys) this.#read.add('keys');
    const keys = withKeys ? [...(await this.#latest.keysOfLease(ID))].sort() : [];
    const granted = this.#ifKnown(grantedTTL);
    return { header, ID, TTL: null, grantedTTL: granted, keys: keys.map((key) => keyBytes(key)) };
  }

  async leaseSurvey(): Promise<LeaseSurvey> {
    this.#read.add('keys');
    const keys = await this.#latest.keysOfAllLeases();
    const leases = Array.from(this.#replayFor('leases').lessor.all(), ({ id, ttlSeconds }) => ({
      id,
      ttlSeconds: this.#ifKnown(ttlSeconds),
      ...(keys.get(id) ?? NO_KEYS),
    }));
    const { fs, wal, onProgress } = this.#files;
    if (wal !== undefined) await addGrantorsOfWal(leases, fs, wal.files, onProgress);
    return { leases, weight: 1 };
  }

  async alarms() {
    return { header: this.header, alarms: this.#replayFor('alarms').alarms.list(AlarmType.NONE) };
  }

  async authStatus() {
    const { enabled, revision } = this.#replayFor('users').auth;
    return { header: this.header, enabled, authRevision: revision };
  }

  async users() {
    return { header: this.header, users: this.#replayFor('users').auth.userNames() };
  }

  async user(name: string) {
    return { header: this.header, roles: [...this.#replayFor('users').auth.userRoles(name)] };
  }

  async roles() {
    return { header: this.header, roles: this.#replayFor('users').auth.roleNames() };
  }

  async role(name: string) {
    return { header: this.header, perm: [...this.#replayFor('users').auth.rolePermissions(name)] };
  }

  /** Returns what the answers so far may lack. */
  async completeness(): Promise<Completeness> {
    const { database, wal } = this.#files;
    const parts = [...this.#read];
    const matters = (logged: LoggedRequest) => parts.some((part) => CHANGES[part](logged));
    const pending = wal && (await uncommittedWarning(wal.log.reader, wal.committed, matters));
    const caveats = [pending, ...parts.map((part) => backupCaveat(this.#source, part))];
    const found = [
      ...(database?.damage ?? []).map(damageShortfall),
      ...this.#shortfalls,
      ...caveats.flatMap((text): Shortfall[] => (text ? [{ kind: 'unconfirmed', text }] : [])),
    ];
    return new Completeness(
      found.map((each) => ({ ...each, text: this.#source.withName(each.text) })),
    );
  }

  async close(): Promise<void> {
    await this.#files.cleanups.unwind();
  }

  /** Whether the state comes from a full backup and the changes after it. */
  get #isRebuilt(): boolean {
    const { backup, fullBackup } = this.#source;
    return fullBackup !== undefined && backup?.revision !== fullBackup.revision;
  }

  #ifKnown(ttlSeconds: number): number | null {
    const isMadeUp = this.#isRebuilt && ttlSeconds === this.#source.fullBackup?.unknownTtlSeconds;
    return isMadeUp ? null : ttlSeconds;
  }

  /** Notes which part is read, so that only doubts about that part are reported. */
  #replayFor(part: Part): LatestState['replay'] {
    this.#read.add(part);
    return this.#latest.replay;
  }
}

/** Between its full backups, a store has only keys and their leases. */
function backupCaveat({ backup, fullBackup }: Source, part: Part): string | undefined {
  const { revision = 0, hasOtherMembers, usersShortfalls = [] } = backup ?? {};
  const hasOtherUsers = usersShortfalls.length > 0;
  if (fullBackup === undefined || part === 'keys') return undefined;
  const isOtherState = revision !== fullBackup.revision;
  if (part === 'leases')
    return isOtherState
      ? `revision ${revision} is not that of a full backup, so leases without keys are missing.`
      : undefined;
  const mayDiffer = { members: hasOtherMembers, users: hasOtherUsers, alarms: isOtherState }[part];
  if (!mayDiffer && revision >= fullBackup.revision) return undefined;
  return `the ${part === 'users' ? 'users and roles' : part} are those of the full backup of ${fullBackup.startedAt}, and may have been different at revision ${revision}.`;
}
