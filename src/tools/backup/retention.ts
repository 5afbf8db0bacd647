import { quoteGo } from '../../base/go-format.js';
import { ToolError } from '../../base/tool-error.js';
import { backupsAroundChanges, historyChanges } from './history-change.js';
import type { Inventory } from './inventory.js';
import { type Manifest, problemOf } from './manifest.js';
import { DAY, HOUR, lengthText, MINUTE, parseLength, WEEK } from './period.js';
import { chainsWithin, followedWindow } from './recovery-window.js';
import { type Chain, completeMillis } from './segments/chain.js';
import { clustersOf } from './succession.js';

/** Without a window, every state stays for this long if changes are stored. */
const DEFAULT_WINDOW_MILLIS = DAY;
export const NO_WINDOW_WARNING = `--keep keeps single backups, and all stored changes only for ${lengthText(DEFAULT_WINDOW_MILLIS)}; --keep-within sets that period`;
/** Offset that makes weeks begin on Monday. The Unix epoch was a Thursday. */
const FIRST_MONDAY = 4 * DAY;

const UNITS: Readonly<Record<string, number>> = { m: MINUTE, h: HOUR, d: DAY, w: WEEK };

/** Keeps the latest backup in each of the last `count` intervals that have backups. */
export interface KeepRule {
  /** Returns the number of the interval that contains a time. */
  readonly intervalOf: (time: Date) => number;
  readonly count: number;
  /** As the user has written it. */
  readonly text?: string;
}

/** What stays in a store. */
export interface Retention {
  /** Keep single backups. */
  readonly rules: readonly KeepRule[];
  /** Keeps every state of this period. */
  readonly withinMillis?: number | undefined;
}

type Backups = Pick<Inventory, 'entries' | 'chains' | 'orphans' | 'nowMillis'>;

/** Whether a backup stays, and why. */
export interface Verdict {
  readonly name: string;
  readonly action: 'keep' | 'remove' | 'remove-changes';
  readonly reason: string;
}

/**
 * Parses the values of `--keep` and `--keep-within`. Of several windows the longest counts. Returns
 * undefined if all backups are kept.
 * @param flag the name of the first flag, for messages
 * @throws ToolError
 */
export function parseRetention(
  keep: string,
  within: string,
  flag = '--keep',
): Retention | undefined {
  if (keep === '' && within === '') return undefined;
  const rules = keep === '' ? [] : parseKeepRules(keep);
  if (rules === undefined) {
    const message = `invalid ${flag} ${quoteGo(keep)}: it must be a list such as 1h:24,1d:14`;
    throw new ToolError('invalid-argument', message);
  }
  const windows = (within === '' ? [] : within.split(',')).map((text) =>
    parseLength(text, `${flag}-within`),
  );
  return { rules, withinMillis: windows.length === 0 ? undefined : Math.max(...windows) };
}

/**
 * Parses rules such as `10m:12,1h:24,1M:24`: each has an interval length and the number of
 * intervals to keep. The units are m (minutes), h, d, w, M (months) and y. Returns undefined if the
 * text is invalid.
 */
export function parseKeepRules(text: string): readonly KeepRule[] | undefined {
  const rules: KeepRule[] = [];
  for (const part of text.split(',')) {
    const [, length, unit = '', count] = /^(\d{1,6})([mhdwMy]):(\d{1,6})$/.exec(part.trim()) ?? [];
    const rule = { intervalOf: intervals(Number(length), unit), count: Number(count) };
    if (!(Number(length) > 0 && rule.count > 0)) return undefined;
    rules.push({ ...rule, text: part.trim() });
  }
  return rules;
}

function intervals(length: number, unit: string): KeepRule['intervalOf'] {
  if (unit === 'y') return (time) => Math.floor(time.getUTCFullYear() / length);
  if (unit === 'M') {
    return (time) => Math.floor((12 * time.getUTCFullYear() + time.getUTCMonth()) / length);
  }
  const offset = unit === 'w' ? FIRST_MONDAY : 0;
  const millis = length * (UNITS[unit] ?? MINUTE);
  return (time) => Math.floor((time.getTime() - offset) / millis);
}

/**
 * Returns the backups that stay for their own state, each with the reason. The result depends only
 * on the times of the backups, not on the current time, so neither a pause in backups nor a wrong
 * clock removes them all.
 * @param manifests the sound backups of one cluster, oldest first
 */
function singleBackups(
  manifests: readonly Manifest[],
  rules: readonly KeepRule[],
): ReadonlyMap<Manifest | undefined, string> {
  const lastWith = (check: 'verifiedAt' | 'drilledAt') =>
    manifests.findLast(({ verification }) => verification[check] !== undefined);
  const kept = new Map([
    [lastWith('verifiedAt'), 'it is the last that passed a check'],
    [lastWith('drilledAt'), 'it is the last that passed a drill'],
  ]);
  for (const { intervalOf, count, text } of rules.toReversed()) {
    const covered = new Map<number, Manifest[]>();
    for (const manifest of manifests.toReversed()) {
      const interval = intervalOf(new Date(manifest.startedAt));
      const later = covered.get(interval) ?? [];
      if (later.some((other) => canReplace(other, manifest))) continue;
      if (later.length === 0 && covered.size === count) break;
      covered.set(interval, [...later, manifest]);
      kept.set(manifest, `the rule ${text} keeps it`);
    }
  }
  return kept;
}

/** A backup for somebody else's key must not displace the one that a key is known to open. */
function canReplace({ key_ids: later }: Manifest, { key_ids = [] }: Manifest): boolean {
  return later === undefined || key_ids.every((id) => later.includes(id));
}

/**
 * Says for each backup of a store whether it stays, oldest first.
 * @param made the backup that was just made. Default: the latest sound one. Only backups of its
 *   cluster can go
 */
export function judgeBackups(inventory: Backups, retention: Retention, made?: Manifest): Verdict[] {
  const { entries, chains, nowMillis } = inventory;
  const { rules, withinMillis } = retention;
  const latest = made ?? chains.findLast(isSound)?.manifest;
  const own = clusterOf(chains, latest);
  const sound = own.filter(isSound);
  const givenMillis = withinMillis ?? followedWindow(sound, nowMillis);
  const windowMillis = withinMillis ?? Math.max(givenMillis, DEFAULT_WINDOW_MILLIS);
  const window = lengthText(windowMillis);
  const recent = chainsWithin(sound, windowMillis, nowMillis);
  const within = new Set(givenMillis > 0 || recent.some(hasChanges) ? recent : []);
  const singles = singleBackups(
    sound.map(({ manifest }) => manifest),
    rules,
  );
  const guard = guardOf(own, latest);
  const judge = (chain: Chain): Omit<Verdict, 'name'> => {
    const needed = within.has(chain) ? `it has states of the last ${window}` : guard(chain);
    if (needed !== undefined) return { action: 'keep', reason: needed };
    const single = singles.get(chain.manifest);
    const isWindowed = withinMillis !== undefined;
    if (single === undefined) {
      const age = isWindowed ? `its states are older than ${window}, and ` : '';
      return { action: 'remove', reason: `${age}no rule keeps it` };
    }
    const isBare = !hasChanges(chain) && chain.untimed.length === 0;
    if (!isWindowed || isBare) return { action: 'keep', reason: single };
    return {
      action: 'remove-changes',
      reason: `${single}, but its changes are older than ${window}`,
    };
  };
  const byName = new Map(chains.map((chain) => [chain.manifest.name, chain]));
  return [
    ...judgeOrphans(inventory, withinMillis === undefined ? undefined : recent[0]),
    ...entries.map(({ name, manifest }): Verdict => {
      if (!(manifest instanceof Error)) return { name, ...judge(byName.get(name) as Chain) };
      return { name, action: 'keep', reason: `it cannot be judged: ${manifest.message}` };
    }),
  ];
}

/** Returns the backups of the same cluster as one, also those from before it got its id. */
function clusterOf(chains: readonly Chain[], backup: Manifest | undefined): readonly Chain[] {
  const clusters = clustersOf(chains);
  const having = (field: 'name' | 'clusterId') =>
    clusters.findLast((each) => each.some(({ manifest }) => manifest[field] === backup?.[field]));
  // Another program may have removed the backup by now.
  return having('name') ?? having('clusterId') ?? [];
}

/**
 * Returns a function that says why a backup stays with all its changes, whatever the rules say.
 * @param own the backups of the cluster of `latest`
 */
function guardOf(
  own: readonly Chain[],
  latest: Manifest | undefined,
): (chain: Chain) => string | undefined {
  const around = backupsAroundChanges(historyChanges(own));
  const [last, followed] = [own.findLast(isSound), own.findLast(hasChanges)];
  const readable = own.findLast(({ restorable }) => restorable?.segments.length);
  const isOwn = new Set(own);
  return (chain) => {
    const { name, keys } = chain.manifest;
    if (!isSound(chain)) return `it is damaged: ${problemOf(chain.manifest)}`;
    if (latest === undefined || !isOwn.has(chain))
      return 'it belongs to another cluster than the latest backup';
    if (chain === last || name === latest.name) return 'it is the latest';
    if (chain === followed) return 'it is the last that backup follow has extended';
    if (chain === readable) return 'it is the last whose changes can be restored';
    if (around.has(name)) return 'the history has changed right before or after it';
    if (chain.end.revision > latest.revision)
      return 'it has later revisions than the latest backup';
    return latest.keys === 0 && keys > 0 ? 'the latest backup has no keys' : undefined;
  };
}

/**
 * Judges the changes whose backup is gone. They stay while the window includes them, because
 * somebody may bring the backup back.
 * @param first the first backup of the window
 */
function judgeOrphans({ entries, orphans }: Backups, first: Chain | undefined): Verdict[] {
  const lastTimes = new Map(orphans.map(({ backup, untilMillis }) => [backup, untilMillis]));
  for (const { name } of entries) lastTimes.delete(name);
  return [...lastTimes].map(([name, untilMillis]) => ({
    name,
    action: first && untilMillis < completeMillis(first.manifest) ? 'remove' : 'keep',
    reason: 'only changes are left of it',
  }));
}

function isSound({ manifest }: Chain): boolean {
  return problemOf(manifest) === undefined;
}

function hasChanges({ stored }: Chain): boolean {
  return stored.length > 0;
}
