import { boolFlag, type Flags, valueFlag } from '../base/flags/declaration.js';
import { decodeOptions } from '../cli/decoding/decode-flags.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { EMPTY_HINT } from '../cli/frame/args/empty-values.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { periodOf, requireAtMostOne, timeFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import type { Session } from '../cli/frame/connection/session.js';
import { OBJECT_RESTORE_FLAGS, restoredSelection } from '../cli/kubernetes/restore-flags.js';
import { OBJECT_FLAGS, selectionScope } from '../cli/kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import {
  stateAt,
  type TimeContext,
  type WantedState,
  wantedState,
} from '../cli/sources/chosen-time.js';
import { sourceOptions } from '../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { runsBetween } from '../cli/write/revert-span.js';
import { requireWritten } from '../cli/write/write-exit.js';
import { countsSummary, printReport, runWrite } from '../cli/write/write-keys.js';
import { WRITE_FLAGS, type WriteTarget, writeTarget } from '../cli/write/write-target.js';
import type { DecodeOptions } from '../tools/decoding/decode-value.js';
import type { Selection } from '../tools/decoding/object-selector.js';
import type { SourceOptions } from '../tools/sources/open/open-source.js';
import { ALL_KEYS, type KeySource, type SourceRange } from '../tools/sources/source.js';

const FLAGS = {
  from: valueFlag(
    'string',
    '',
    'snapshot, directory or bucket of backups, data directory or endpoint to read the keys from, if the cluster has them no longer',
  ),
  exact: boolFlag('bring back only this key, not all keys with this prefix'),
  'from-key': boolFlag('bring back all keys from this one on'),
  since: timeFlag('bring back what was deleted after this time, with its last value'),
  until: timeFlag('with --since: bring back nothing that was deleted after this time'),
  ...WRITE_FLAGS,
  'with-leases': boolFlag('grant the leases of --from that the cluster lacks'),
  ...OBJECT_RESTORE_FLAGS,
  ...OBJECT_FLAGS,
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
  rev: {
    ...SOURCE_FLAGS.rev,
    description:
      'revision at which the keys existed (default: the latest of --from; for --namespace and --name, the last before their deletion)',
  },
};

const TIME_HINT = '--time takes a time before it, and --since a period such as 10m';
const KEY_FLAGS = ['exact', 'from-key', 'with-leases', 'without-leases'];

type Input = ParsedArguments<typeof FLAGS>;

/** `undelete`, which only etcdkit has: restores deleted keys. */
export default class Undelete extends SourceCommand<typeof FLAGS> {
  static override summary = 'Brings back deleted keys or Kubernetes objects';
  static override description =
    'Writes the keys that existed at --rev or --time and are gone now, with their values and leases of then. Keys that exist now keep their content, unless --overwrite is set. It can be repeated after an interruption. --since brings back all that was deleted after a time. --namespace, --kind, --name, --selector and --release select Kubernetes objects instead of a prefix. Objects return with their UIDs and with what they owned, in an order that running controllers accept. The exit code is 7 if some could not be restored.';
  static override usage = 'undelete [options] <prefix> [range_end] --rev <revision>';
  static override examples = [
    '<%= config.bin %> undelete /app/ --rev 1200',
    '<%= config.bin %> undelete /app/ --since 10m',
    '# After "helm uninstall"\n<%= config.bin %> undelete --release web --namespace shop',
    '# Older than the last compaction\n<%= config.bin %> undelete /app/ --from backup.db',
    '# A Kubernetes namespace, as it was before its deletion began\n<%= config.bin %> undelete --namespace shop',
    '<%= config.bin %> undelete --namespace shop --kind deployment --name web --dry-run',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  /** An empty prefix stands for all keys, which an unset variable must not overwrite. */
  static override argumentMayBeEmpty(index: number, input: ParsedArguments<Flags>): boolean {
    const { flags, positionals } = input;
    if (positionals.length > 1 || !flags.overwrite || flags['from-key']) return index === 0;
    const hint = `${EMPTY_HINT}; to overwrite all keys, add --from-key`;
    const message = 'the prefix must not be empty with --overwrite';
    throw badArguments(message, { hint });
  }

  protected override async execute({ flags, positionals, given }: Input): Promise<void> {
    requireAtMostOne(given, ['since', 'rev'], ['since', 'time']);
    if (flags.until !== '' && flags.since === '') throw badArguments('--until needs --since');
    const selection = restoredSelection(flags, given, KEY_FLAGS);
    if (selection === undefined) return this.#restoreKeys(flags, positionals);
    if (positionals.length > 0) {
      throw badArguments('--namespace, --kind and --name exclude a prefix');
    }
    return this.#restoreObjects(flags, selection);
  }

  async #restoreObjects(flags: Input['flags'], selection: Selection): Promise<void> {
    if (flags.since !== '') return this.#restoreSince(flags, ALL_KEYS, selection);
    const { options, wanted, isChosen } = await this.#sourceOptions(flags);
    const { namespaces, names: named, content } = selection;
    const isRelease = (content?.releases.length ?? 0) > 0;
    const isNamed = isRelease || (content === undefined ? namespaces.length : 0) + named.length > 0;
    if (!isNamed && !isChosen && flags.from === '') {
      const flag = content === undefined ? '--kind' : '--selector';
      throw badArguments(`${flag} needs --name, or --rev: the revision before the deletion`, {
        hint: TIME_HINT,
      });
    }
    const decoding = await decodeOptions(flags);
    const { restoreSelection } = await import('../cli/write/restore-objects.js');
    const { olderBackups } = await import('../tools/sources/open/stored-history.js');
    const names =
      flags.from === '' ? [undefined] : [undefined, { ...options, location: flags.from }];
    const scope = selectionScope(selection);
    await this.withKeys(names, scope, async ([cluster, source = cluster], session) => {
      if (cluster === undefined || source === undefined) return;
      const past = await stateAt(source, wanted, this.#timeContext(flags, decoding));
      let revision = wanted.moment ? past.revision : wanted.state.revision;
      let chosen = selection;
      if (isRelease && !isChosen) {
        const { lastUninstall } = await import('../tools/kubernetes/objects/last-uninstall.js');
        const uninstall = await lastUninstall(source, selection, decoding);
        if (uninstall !== undefined)
          [revision, chosen] = [uninstall.first - 1, uninstall.selection];
        else if (source === cluster) {
          throw new CommandFailure(ExitCode.Error, 'the history has no uninstall of this release', {
            hint: '--rev and --time take a state that had its objects, and --from a backup',
          });
        }
      }
      const olderSources = flags.from === '' ? [] : olderBackups(flags.from, options);
      const requireSound = (read: KeySource) => this.tellDamage(read);
      const request = { selection: chosen, source, revision, olderSources, requireSound };
      await restoreSelection(request, await this.#target(cluster, session));
    });
  }

  /** Takes back the last deletion of each key in a period. */
  async #restoreSince(
    flags: Input['flags'],
    range: SourceRange,
    selection?: Selection,
  ): Promise<void> {
    const period = periodOf(flags);
    const { options } = await this.#sourceOptions(flags);
    const decoding = await decodeOptions(flags);
    const { runRevert } = await import('../cli/write/run-revert.js');
    const names =
      flags.from === '' ? [undefined] : [undefined, { ...options, location: flags.from }];
    const scope = selection === undefined ? range : selectionScope(selection);
    await this.withKeys(names, scope, async ([cluster, source = cluster], session) => {
      if (cluster === undefined || source === undefined) return;
      const runs = await runsBetween(source, period, this.#timeContext(flags, decoding));
      const request = { source, runs, range, selection, onlyDeletions: true, asks: false };
      await runRevert(request, await this.#target(cluster, session));
    });
  }

  async #restoreKeys(flags: Input['flags'], positionals: readonly string[]): Promise<void> {
    const [key, end] = positionals;
    if (key === undefined || positionals.length > 2) {
      throw badArguments('undelete needs a prefix and an optional range_end', {
        hint: '--namespace, --kind and --name select Kubernetes objects instead',
      });
    }
    const { options, wanted, isChosen } = await this.#sourceOptions(flags);
    if (!isChosen && flags.since === '' && flags.from === '') {
      throw badArguments('undelete needs --rev: the revision before the deletion', {
        hint: TIME_HINT,
      });
    }
    if (flags['with-leases'] && (flags.from === '' || flags['without-leases'])) {
      throw badArguments('--with-leases needs --from, and excludes --without-leases');
    }
    const range = keyRange(key, end, {
      prefix: end === undefined && !flags.exact && !flags['from-key'],
      'from-key': flags['from-key'],
    });
    if (flags.since !== '') return this.#restoreSince(flags, range);
    const { planKeyRestore } = await import('../tools/write/restore-plan.js');
    const kubernetes = await import('../cli/write/restore-objects.js');
    const decoding = await decodeOptions(flags);
    const names =
      flags.from === '' ? [undefined] : [undefined, { ...options, location: flags.from }];
    await this.withKeys(names, range, async ([cluster, other = cluster], session) => {
      if (cluster === undefined || other === undefined) return;
      const from = await stateAt(other, wanted, this.#timeContext(flags, decoding));
      if (flags.from !== '' && (await other.count(range, from.revision)) === 0) {
        this.terminal.error(
          `${other.name} has none of these keys at revision ${from.revision}; "etcdkit history" shows when they were deleted, and --rev takes the revision before\n`,
        );
      }
      const target = await this.#target(cluster, session);
      const plan = await planKeyRestore({
        from,
        into: cluster,
        range,
        replaces: flags.overwrite ? 'all' : 'nothing',
        lostLeases: target.lostLeases,
        objects: kubernetes.objectOptions(target),
        objectsIfIn: 'source',
        keepsLeasedObjects: flags['with-leases'] || flags['without-leases'],
        decoding,
      });
      const report = await runWrite(plan, {
        ...target,
        ...kubernetes.objectListeners(target, true),
      });
      await printReport(
        report,
        countsSummary(report, 'restored', kubernetes.objectsJson(report)),
        target,
      );
      await this.tellDamage(other);
      await requireWritten(report, 'undelete');
    });
  }

  #timeContext(flags: Input['flags'], decoding: DecodeOptions): TimeContext {
    const registryPrefix = flags['registry-prefix'] || undefined;
    return { terminal: this.terminal, decoding, registryPrefix, writes: true };
  }

  async #sourceOptions(
    flags: Input['flags'],
  ): Promise<{ options: SourceOptions; wanted: WantedState; isChosen: boolean }> {
    const wanted = await wantedState(flags.from || undefined, chosenState(flags));
    const format = this.requireFormat('simple', 'json');
    const input = { terminal: this.terminal, flags, format, readsRevisions: true };
    const options = { ...sourceOptions(input), state: wanted.state };
    return { options, wanted, isChosen: flags.rev !== 0 || flags.time !== '' };
  }

  async #target(cluster: KeySource, session: Session): Promise<WriteTarget> {
    return { ...(await writeTarget(session, this.parsedArguments, this.terminal)), cluster };
  }
}
