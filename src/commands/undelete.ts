import { boolFlag, type Flags } from '../base/flags/declaration.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments } from '../cli/exit.js';
import { EMPTY_HINT } from '../cli/frame/args/empty-values.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/frame/args/grammar.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import type { Session } from '../cli/frame/connection/session.js';
import { withNamedObject } from '../cli/kubernetes/named-object.js';
import { OBJECT_RESTORE_FLAGS, restoredSelection } from '../cli/kubernetes/restore-flags.js';
import { OBJECT_FLAGS, selectionScope } from '../cli/kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { withOpenKeys } from '../cli/sources/open-keys.js';
import { FROM_FLAG, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { stateRequest } from '../cli/sources/state-request.js';
import { tellLeftOut } from '../cli/write/left-out.js';
import {
  objectListeners,
  objectOptions,
  objectsJson,
  restoreSelection,
} from '../cli/write/restore-objects.js';
import { runRevert, wholeRequest } from '../cli/write/run-revert.js';
import { requireWritten } from '../cli/write/write-exit.js';
import { bareKeyOf, countsSummary, printReport, runWrite } from '../cli/write/write-keys.js';
import { WRITE_FLAGS, type WriteTarget, writeTarget } from '../cli/write/write-target.js';
import type { Selection } from '../tools/decoding/object-selector.js';
import { requireSound } from '../tools/sources/completeness.js';
import { olderBackups } from '../tools/sources/open/stored-history.js';
import { ALL_KEYS, type KeySource, type SourceRange } from '../tools/sources/source.js';
import type { SourceState } from '../tools/sources/source-diff.js';
import { rangeCoverage } from '../tools/write/actions/coverage.js';
import { planKeyRestore } from '../tools/write/key-restore-plan.js';
import { chooseUndeletion } from '../tools/write/undelete-choice.js';

const FLAGS = {
  ...FROM_FLAG,
  ...PREFIX_SWITCH,
  exact: boolFlag('bring back only this key, not all keys with this prefix'),
  'from-key': boolFlag('bring back all keys from this one on'),
  since: sinceFlag('bring back what was deleted after this time, with its last value'),
  until: timeFlag('with --since: bring back nothing that was deleted after this time'),
  ...WRITE_FLAGS,
  'with-leases': boolFlag('grant the leases of --from that the cluster lacks'),
  ...OBJECT_RESTORE_FLAGS,
  ...OBJECT_FLAGS,
  selector: { ...OBJECT_FLAGS.selector, ifRepeated: 'refuse' as const },
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
  rev: {
    ...SOURCE_FLAGS.rev,
    ifRepeated: 'warn' as const,
    description:
      'revision at which the keys existed (default: the latest of --from; for --namespace and --name, the last before their deletion)',
  },
};

const TIME_HINT = '--time takes a time before it, and --since a period such as 10m';
const KEY_FLAGS = ['prefix', 'exact', 'from-key', 'with-leases', 'without-leases'];

type Input = ParsedArguments<typeof FLAGS>;

/** `undelete`, which only etcdkit has: restores deleted keys. */
export default class Undelete extends SourceCommand<typeof FLAGS> {
  static override summary = 'Brings back deleted keys or Kubernetes objects';
  static override description =
    'Writes the keys that existed at --rev or --time and are gone now, with their values and leases of then. A key is taken as a prefix, unless --exact is set. Without a revision or time, takes back the last deletion of the key, or reads the latest state of a single --from; if that is from after the deletion, its history and older backups are searched. Keys that exist now keep their content, unless --overwrite is set. It can be repeated after an interruption, and names what else was deleted in the same action. --since brings back all that was deleted after a time. --namespace, --kind, --name, --selector and --release select Kubernetes objects instead of a prefix. Objects return with their UIDs and with what they owned, in an order that running controllers accept. The exit code is 7 if some could not be restored.';
  static override knownAs = [
    'restore|recover|unrm|undel|resurrect [KEY] => KEY # To bring back a deleted key',
    'restore|recover|undelete KIND NAME => --kind KIND --name NAME',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'undelete [options] [key] [range_end]';
  static override changesCluster = true;
  static override examples = [
    '# The last deletion of a key\n<%= config.bin %> undelete /app/color',
    '<%= config.bin %> undelete /app/ --prefix --rev 1200',
    '<%= config.bin %> undelete /app/ --prefix --since 10m',
    '# After "helm uninstall"\n<%= config.bin %> undelete --release web --namespace shop',
    '# Older than the last compaction\n<%= config.bin %> undelete /app/ --prefix --from backup.db',
    '# A Kubernetes namespace, as it was before its deletion began\n<%= config.bin %> undelete --namespace shop',
    '<%= config.bin %> undelete -n shop deployment/web --dry-run',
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

  protected override async execute(input: Input): Promise<void> {
    const { flags, given } = input;
    const { terminal } = this;
    requireAtMostOne(
      given,
      ['since', 'rev'],
      ['since', 'time'],
      ['prefix', 'exact'],
      ['prefix', 'from-key'],
    );
    if (flags.until !== '' && flags.since === '') throw badArguments('--until needs --since');
    const { selection, positionals } = withNamedObject(
      restoredSelection(flags, given, KEY_FLAGS),
      input.positionals,
    );
    const period = periodOf(flags);
    const format = this.requireFormat();
    const reading = { readsChanges: period.since !== undefined };
    const { request, wanted } = await stateRequest(
      flags.from,
      { terminal, flags, format },
      reading,
    );
    // One source alone stands for its latest state.
    const onlySource = flags.from.length === 1 ? flags.from[0] : undefined;
    const isChosen = flags.rev !== 0 || flags.time !== '';
    const range = rangeOf(
      { ...input, positionals },
      selection,
      isChosen || flags.since !== '' || onlySource !== undefined,
    );
    const scope = selection ? selectionScope(selection) : range;
    const undelete = async (source: KeySource, session: Session): Promise<void> => {
      const opened = await writeTarget(await session.at(flags.to), input, terminal, scope);
      const cluster = request || flags.to ? opened.cluster : source;
      const target = { ...opened, cluster };
      const bareKey = bareKeyOf({ ...input, positionals });
      const otherOrigin = onlySource ? 'single' : 'other';
      const choice = await chooseUndeletion({
        source,
        cluster,
        location: onlySource,
        origin: source === cluster ? 'own' : otherOrigin,
        range,
        isBare: bareKey !== undefined,
        selection,
        wanted,
        overwrites: target.overwrites,
        period,
        decoding: target.decoding,
        onNotice: noticesOn(terminal),
      });
      switch (choice.kind) {
        case 'needs-older-backups': {
          const requests = [{ ...request, readsChanges: true }] as const;
          const settings = { scope, purpose: 'write' } as const;
          return withOpenKeys(this.readerOf(session), requests, settings, ([all]) =>
            undelete(all, session),
          );
        }
        case 'deletions': {
          const settings = { onlyDeletions: true, asks: false, bareKey };
          return runRevert({ ...choice, ...settings, source, selection }, target);
        }
        case 'keys':
          return this.#restoreKeys(choice.state, range, target);
        case 'objects': {
          const olderSources = request && onlySource ? olderBackups(onlySource, request) : [];
          const deletions = { source, selection, onlyDeletions: true, asks: false };
          await restoreSelection(
            { ...choice, source, olderSources, requireSound },
            target,
            (runs) => runRevert(wholeRequest(deletions, runs), target),
          );
        }
      }
    };
    await this.withKeys([request], scope, ([source], session) => undelete(source, session));
  }

  async #restoreKeys(from: SourceState, range: SourceRange, target: WriteTarget): Promise<void> {
    const plan = await planKeyRestore({
      ...target,
      from,
      into: target.cluster,
      range,
      replaces: target.overwrites ? 'all' : 'nothing',
      objects: objectOptions(target),
      objectsIfIn: 'source',
      keepsLeasedObjects: target.lostLeases !== 'skip',
    });
    const bareKey = bareKeyOf(this.parsedArguments);
    const report = await runWrite(plan, { ...target, bareKey, ...objectListeners(target, true) });
    await printReport(report, countsSummary(report, 'restored', objectsJson(report)), target);
    await requireSound(from.source);
    await tellLeftOut(
      {
        source: from.source,
        revision: from.source === target.cluster ? plan.revision : undefined,
        coverage: () => rangeCoverage(from, range),
      },
      target,
    );
    await requireWritten(report, 'undelete');
  }
}

/** @throws CommandFailure if the command line does not say what to bring back */
function rangeOf(
  { flags, positionals }: Input,
  selection: Selection | undefined,
  hasState: boolean,
): SourceRange {
  const [key, end, surplus] = positionals;
  const hint = TIME_HINT;
  if (selection !== undefined) {
    if (key !== undefined) throw badArguments('--namespace, --kind and --name exclude a prefix');
    const { namespaces, names, content } = selection;
    if (hasState || names.length + (content?.releases ?? namespaces).length > 0) return ALL_KEYS;
    const flag = content === undefined ? '--kind' : '--selector';
    throw badArguments(`${flag} needs --name, or --rev: the revision before the deletion`, {
      hint,
    });
  }
  if (key === undefined || surplus !== undefined) {
    throw badArguments('undelete needs a prefix and an optional range_end', {
      hint: '--namespace, --kind and --name select Kubernetes objects instead',
    });
  }
  if (!hasState && key === '')
    throw badArguments('undelete needs --rev: the revision before the deletion', { hint });
  if (flags['with-leases'] && ((flags.from.length === 0 && !flags.to) || flags['without-leases']))
    throw badArguments('--with-leases needs --from or --to, and excludes --without-leases');
  const prefix = flags.prefix || (end === undefined && !flags.exact && !flags['from-key']);
  return keyRange(key, end, { prefix, 'from-key': flags['from-key'] });
}
