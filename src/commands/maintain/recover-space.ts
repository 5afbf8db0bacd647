import { errorMessage } from '../../base/errors.js';
import { humanizeBytes } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../../cli/args/grammar.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { MaintainCommand } from '../../cli/cluster/maintain/maintain-command.js';
import type { Session } from '../../cli/connection/session.js';
import { columns } from '../../cli/output/columns.js';
import { shownKey } from '../../cli/output/shown-value.js';
import { progressDisplay } from '../../cli/reading.js';
import { readMetrics } from '../../client/server-metrics.js';
import type { ClusterState, ConnectedMember } from '../../tools/cluster/maintain/members.js';
import { recoverySteps } from '../../tools/cluster/maintain/plan.js';
import { parseMetrics, total } from '../../tools/doctor/series/metrics.js';
import { type DiskUsage, diskUsage, type PrefixUsage } from '../../tools/files/keys/disk-usage.js';
import { withSource } from '../../tools/sources/open/open-source.js';

/** Number of path segments by which keys are grouped, as in `data du`. */
const PREFIX_DEPTH = 2;
const SHOWN_PREFIXES = 5;
/**
 * The advice for a database that its current values alone fill, so that no compaction can help.
 * `before` is printed with the plan, and `after` in the error once the plan has been carried out.
 */
const REMEDY = {
  before: 'Delete keys first, or raise --quota-backend-bytes.',
  after: 'delete keys or raise --quota-backend-bytes, then run the command again',
};
/**
 * The same advice for a standby, which is a cluster that copies the keys of another (`serve
 * --follow`). Deleting keys at its source would not help, because a full standby copies nothing
 * from the source, not even deletions.
 */
const STANDBY_REMEDY = {
  before: 'This cluster follows another, and must hold its keys. Raise --quota-backend-bytes.',
  after: 'raise --quota-backend-bytes of this following cluster, then run the command again',
};

/** `maintain recover-space`, which only etcdkit has: makes room in a full database. */
export default class MaintainRecoverSpace extends MaintainCommand<typeof CONFIRM_FLAGS> {
  static override summary = 'Compacts, defragments and disarms the NOSPACE alarm';
  static override description =
    'Shows which keys fill the database, and prints a plan: compact the history, defragment the members one after another, the leader last, and disarm the NOSPACE alarm. Carries it out with --yes or after confirmation on a terminal, and stops if anything unexpected happens. A script needs --yes or --dry-run. Reads the sizes from a snapshot, which needs space in the temporary directory. After the compaction, earlier values of keys can no longer be read.';
  static override knownAs = ['gc|vacuum|prune|cleanup|clean|bgrewriteaof => --dry-run'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'maintain recover-space';
  static override changesCluster = true;
  static override examples = ['<%= config.bin %> maintain recover-space'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = CONFIRM_FLAGS;

  protected override async execute(_: ParsedArguments<typeof CONFIRM_FLAGS>): Promise<void> {
    this.requireFormat();
    await this.withSession(async (session) => {
      const { members, state } = await this.examine(session, (endpoint) =>
        this.#quotaOf(session, endpoint),
      );
      const usage = await this.#usage(session, members, state);
      const { steps, needsDeletion } = recoverySteps(state, usage);
      const largest = usage.prefixes.slice(0, SHOWN_PREFIXES);
      const isStandby = await this.#isStandby(session);
      const remedy = isStandby ? STANDBY_REMEDY : REMEDY;
      let advice = '';
      if (needsDeletion)
        advice = `\nThe current values alone fill the database. ${remedy.before}\n`;
      else if (steps.length === 0) advice = '\nThere is nothing to free.\n';
      if (isStandby && steps.length > 0) advice += standbyText(state);
      const plan = {
        state,
        members,
        steps,
        text: `\n${prefixesText(largest)}${advice}`,
        json: { needs_deletion: needsDeletion, prefixes: largest.map(prefixJson) },
        unreachable: needsDeletion ? `the database is still full: ${remedy.after}` : undefined,
      };
      await this.offer(plan, session);
    });
  }

  /** Whether the cluster runs with `--follow` and has not been promoted. */
  async #isStandby(session: Session): Promise<boolean> {
    const { maintenance } = await session.client();
    const { follow } = await maintenance.status(session.deadline());
    return follow !== undefined && follow.phase !== 'promoted';
  }

  /** Reads a member's quota from its metrics. Returns undefined if they cannot be read. */
  async #quotaOf({ tls, flags }: Session, endpoint: string): Promise<number | undefined> {
    const source = { endpoint, path: '/metrics', tls, environment: this.terminal.environment };
    const text = await readMetrics(source, flags['command-timeout']).catch((error: unknown) => {
      this.terminal.error(`the quota is unknown, and is not checked: ${errorMessage(error)}\n`);
      return '';
    });
    return total(parseMetrics(text), 'etcd_server_quota_backend_bytes');
  }

  /** Computes the disk usage from a follower's snapshot, so that the leader has no extra work. */
  async #usage(
    session: Session,
    members: readonly ConnectedMember[],
    { leader }: ClusterState,
  ): Promise<DiskUsage> {
    const voters = members.filter(({ isLearner }) => !isLearner);
    const source = voters.find(({ id }) => id !== leader) ?? voters[0];
    const location = {
      name: source?.name ?? '',
      client: source?.client ?? (await session.client()),
    };
    const callOptions = () => session.deadline();
    const onProgress = progressDisplay(this.terminal, this.format);
    return withSource({ location, callOptions, onProgress }, async (opened) => {
      const path = await opened.path();
      return this.reading('adding up', (onProgress) =>
        diskUsage(nodeFs, path, { separator: '/', depth: PREFIX_DEPTH, onProgress }),
      );
    });
  }
}

/** Tells the user what a compaction means for a standby and for its source. */
function standbyText({ full }: ClusterState): string {
  return full.length === 0
    ? '\nThis cluster follows another. A compaction also removes the history of that source.\n'
    : '\nThis cluster follows another, and is compacted alone while it is full. It then copies what it has missed.\nIf that fills it again, compact the source too, or raise --quota-backend-bytes.\n';
}

function prefixesText(prefixes: readonly PrefixUsage[]): string {
  const rows = prefixes.map(({ prefix, live, superseded, deleted }) => [
    prefix === '' ? '(keys without /)' : shownKey(Buffer.from(prefix, 'latin1')),
    humanizeBytes(live.bytes),
    humanizeBytes(superseded.bytes + deleted.bytes),
  ]);
  return columns([['LARGEST PREFIXES', 'CURRENT', 'OLD'], ...rows]);
}

function prefixJson({ prefix, live, superseded, deleted }: PrefixUsage): object {
  return {
    prefix: Buffer.from(prefix, 'latin1').toString(),
    current_bytes: live.bytes,
    old_bytes: superseded.bytes + deleted.bytes,
  };
}
