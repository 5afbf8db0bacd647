import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { decodeOptions } from '../cli/decoding/decode-flags.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/frame/args/grammar.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import type { Session } from '../cli/frame/connection/session.js';
import { withNamedObject } from '../cli/kubernetes/named-object.js';
import { OBJECT_RESTORE_FLAGS } from '../cli/kubernetes/restore-flags.js';
import { OBJECT_FLAGS, selectionOf, selectionScope } from '../cli/kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import type { Printer } from '../cli/output/printer.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { FROM_FLAG, UNPACK_FLAGS } from '../cli/sources/source-flags.js';
import { clusterRequest } from '../cli/sources/state-request.js';
import { runsOf } from '../cli/write/revert-span.js';
import { bareKeyOf } from '../cli/write/write-keys.js';
import { WRITE_FLAGS, writeTarget } from '../cli/write/write-target.js';
import { lastChange } from '../tools/write/last-change.js';
import { runsBetween } from '../tools/write/runs-between.js';

const FLAGS = {
  rev: valueFlag('strings', '', 'take back these revisions: 1200, or 1200..1300,1305'),
  since: sinceFlag('take back the changes after this time'),
  time: timeFlag('go back to the state at this time, as --since does'),
  until: timeFlag('take back no changes after this time'),
  'start-rev': valueFlag('uint', '0', 'take back the changes from this revision on', {
    ifRepeated: 'warn',
  }),
  'end-rev': valueFlag('uint', '0', 'take back no changes after this revision', {
    ifRepeated: 'warn',
  }),
  ...PREFIX_SWITCH,
  exact: boolFlag('take back only this key, not all keys with this prefix'),
  'all-keys': boolFlag('take back the changes of all keys, in place of a prefix'),
  ...WRITE_FLAGS,
  merge: boolFlag(
    'in values that were changed again, take back only the fields or lines of the change',
  ),
  'take-leased': boolFlag('also take keys from live leases, such as those of locks and leaders'),
  'dry-run': boolFlag('write nothing; show the whole plan'),
  ...OBJECT_RESTORE_FLAGS,
  ...OBJECT_FLAGS,
  selector: { ...OBJECT_FLAGS.selector, ifRepeated: 'refuse' as const },
  from: {
    ...FROM_FLAG.from,
    description:
      "backups, snapshot or data directory with the cluster's compacted history; can be repeated",
  },
  ...UNPACK_FLAGS,
  ...LOG_FLAGS,
};

/** `revert`, which only etcdkit has: takes changes back. */
export default class Revert extends SourceCommand<typeof FLAGS> {
  static override summary = 'Takes back a revision, or all changes of some keys since a time';
  static override description =
    'Gives each changed key the value and lease that it had before, and deletes the keys that were created. A key is taken as a prefix, unless --exact is set. Without a revision or time, takes back the last change of the key, or of an object such as "-n shop deployment/web". Shows the plan and asks first. A key that was changed again afterwards is a conflict and stays as it is, unless --overwrite is set; so does a key that a live lease holds. With --merge, only a field that was changed again is a conflict. Names the parts of an action that the selection leaves out, and prints the command that undoes the revert.\n\nKubernetes objects return as with "undelete"; statuses, Leases and the pods of controllers are left to Kubernetes. With a kubeconfig, existing objects are changed and deleted through the API server; without one, what is not safe is printed as a kubectl or helm command. --release alone takes back the last "helm uninstall" of that release. The exit code is 1 if there is nothing to take back, and 7 if a part was not taken back.';
  static override knownAs = [
    'undo|rollback|reset|checkout|restore KEY => KEY # To take back the last change of a key',
    'reset REV [--hard|--soft] => --all-keys --start-rev REV --dry-run # To see how this revision and all later ones would be taken back',
    'undo|rollback|revert REV => --rev REV # To take back a revision',
    'undo|rollback|reset => --all-keys --since 10m --dry-run # To see how the last ten minutes would be taken back',
    'undo|rollback --rev=REVISIONS => --rev REVISIONS',
    'undo|rollback -n|--namespace=NAME => --namespace NAME --since 10m --dry-run',
    'rollout undo KIND NAME => --kind KIND --name NAME --dry-run # To see how its last change would be taken back',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'revert [options] [key]';
  static override changesCluster = true;
  static override examples = [
    '# One revision, as "history --since 10m" shows it\n<%= config.bin %> revert --rev 1200',
    '# The last change of a key\n<%= config.bin %> revert /app/color',
    '<%= config.bin %> revert /app/ --prefix --since 10m',
    '# Older than the last compaction\n<%= config.bin %> revert --rev 1200 --from backups',
    '# The last change of a Kubernetes object\n<%= config.bin %> revert -n shop deployment/web',
    '# Kubernetes objects\n<%= config.bin %> revert --namespace shop --since 14:05 --dry-run',
    '# An old change, with later ones on top\n<%= config.bin %> revert --rev 1200 --merge --kubeconfig admin.conf',
    '# A "helm uninstall"\n<%= config.bin %> revert --release web --namespace shop',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const named = withNamedObject(selectionOf(flags), input.positionals);
    const [prefix, surplus] = named.positionals;
    let { selection } = named;
    requireAtMostOne(
      given,
      ['rev', 'since', 'time', 'start-rev'],
      ['rev', 'until', 'end-rev'],
      ['prefix', 'exact'],
    );
    const period = periodOf({ ...flags, since: flags.since || flags.time });
    const [first, last] = [flags['start-rev'], flags['end-rev']].map(
      (at) => Number(at) || undefined,
    );
    const listed = runsOf(flags.rev);
    const hasStart = listed.length > 0 || period.since !== undefined || first !== undefined;
    if (surplus !== undefined) throw badArguments('revert takes one prefix');
    if (flags.settle < 0) throw badArguments('--settle must not be negative');
    if ((flags.exact || flags.prefix) && prefix === undefined)
      throw badArguments(`--${flags.exact ? 'exact' : 'prefix'} needs a key`);
    if ((last ?? Infinity) < (first ?? 0))
      throw badArguments('--end-rev must not be below --start-rev');
    const isOneObject = selection?.names.length === 1 && !selection.content && prefix === undefined;
    const isOne = selection ? isOneObject : prefix !== undefined;
    const isLast = !hasStart && isOne && !period.until && !last;
    if (!hasStart && !isLast && flags.release.length === 0)
      throw badArguments('revert needs --rev, --since or --start-rev, or only a key or an object', {
        hint: '"etcdkit history --since 10m" shows what has changed',
      });
    const isLimited = prefix !== undefined || selection !== undefined;
    if (flags['all-keys'] && isLimited)
      throw badArguments('--all-keys excludes a prefix and a selection');
    if (!isLimited && !flags['all-keys'] && listed.length === 0)
      throw badArguments('revert needs a prefix, Kubernetes objects or --all-keys');
    const format = this.requireFormat();
    const range = keyRange(prefix ?? '', undefined, { prefix: !flags.exact, 'from-key': false });
    const decoding = await decodeOptions(flags);
    const { terminal } = this;
    const { runRevert } = await import('../cli/write/run-revert.js');
    const scope = selection ? selectionScope(selection) : range;
    const request = clusterRequest(flags.from, { terminal, flags, format });
    await this.withKeys([request], scope, async ([source], session) => {
      const target = { ...(await writeTarget(session, input, terminal)), cluster: source };
      let [start, end] = [first, last];
      if (!hasStart && !isLast && selection) {
        const { lastUninstall } = await import('../tools/kubernetes/objects/last-uninstall.js');
        const uninstall = await lastUninstall(source, selection, decoding);
        if (uninstall === undefined) {
          throw new CommandFailure(ExitCode.Error, 'the history has no uninstall of this release', {
            hint: '--since takes back its other changes; --from reads backups',
          });
        }
        ({ first: start, selection } = uninstall);
        end ??= uninstall.last;
      }
      const context = {
        onNotice: noticesOn(terminal),
        decoding,
        registryPrefix: selection?.registryPrefix,
      };
      const bareKey = bareKeyOf({ ...input, positionals: named.positionals });
      const ends = { ...period, first: start, last: end };
      const chosen = isLast
        ? await lastChange({ source, range, selection, decoding, isBare: bareKey !== undefined })
        : { range, runs: listed.length > 0 ? listed : await runsBetween(source, ends, context) };
      const settings = { takesLeased: flags['take-leased'], asks: !flags.yes, bareKey };
      await runRevert({ ...chosen, ...settings, merges: flags.merge, source, selection }, target);
    });
  }

  /** Only a cluster's own changes can be taken back, so `--to` also chooses the history. */
  protected override withSession<T>(
    work: (session: Session, printer: Printer) => Promise<T>,
  ): Promise<T> {
    const place = String(this.parsedArguments.flags.to);
    return super.withSession(async (session, printer) => work(await session.at(place), printer));
  }
}
