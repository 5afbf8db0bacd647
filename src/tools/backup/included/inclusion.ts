import { hostname } from 'node:os';
import { errorMessage } from '../../../base/errors.js';
import { DAY, HOUR } from '../../../base/period.js';
import { FileTree } from '../../../base/platform/files/file-tree.js';
import { TreeReader } from '../../../base/platform/files/read-tree.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { EncryptionKeys } from '../../encryption/encryption-keys.js';
import { addControlPlane } from '../../nodes/control-plane-files.js';
import type { Layout } from '../../nodes/needs/layout.js';
import { needsOf } from '../../nodes/needs/node-needs.js';
import { isEncryptionConfig } from '../../pods/copied-node.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { ARCHIVE_LIMITS, storeArchive } from './archive.js';
import { type Archive, archivesIn, nodeName } from './archive-name.js';
import { DeletedFiles } from './deleted-files.js';

/** A mount that hangs must not hold up the backup of the data. */
const READ_MILLIS = 20_000;
/**
 * A file that changes all the time must not fill the store. After this many archives in one period,
 * changes wait for the next, except those of an EncryptionConfiguration.
 */
const CHANGES = { maxArchives: 20, periodMillis: HOUR };
/** A backup follower extends one backup while it makes the next. */
const REMEMBERED_BACKUPS = 2;
const SHOWN_PROBLEMS = 5;
/**
 * Operators stop a static pod by moving its manifest away, and the files that it names are then not
 * found either. So a pod that is gone counts as missing for this long, and then as removed for good.
 */
const MISSING_POD_DAYS = 8;

export interface InclusionOptions {
  /** The values of `--include`. */
  readonly paths: readonly string[];
  /** For `--include-control-plane`: the directory or manifest of the static pods. */
  readonly staticPods: string | undefined;
  readonly keys: EncryptionKeys;
  readonly clock: Clock;
}

/** What an attempt to store the files has done. */
export interface IncludedFiles {
  /** Undefined if none was needed, or none could be stored. */
  readonly archive?: Archive | undefined;
  /** With `archive`: its content. */
  readonly tree?: FileTree | undefined;
  readonly count: number;
  /** Says which files are not stored. The backup of the data is complete in spite of it. */
  readonly failure: ToolError | undefined;
  /** What is left out although some program may need it. Each is given once. */
  readonly warnings?: readonly string[];
}

/** A backup, and the revision that its cluster is known to have reached. */
type State = Pick<Manifest, 'name' | 'revision'>;

interface Reading {
  readonly tree: FileTree;
  readonly pods: number;
  readonly problems: readonly string[];
  readonly warnings?: readonly string[];
  readonly layout?: Layout | undefined;
}

/** Stores the files of this node beside the backups that one process makes or extends. */
export class Inclusion {
  readonly #options: InclusionOptions;
  #node = nodeName(hostname());
  /** The last archive of each of the latest backups. */
  readonly #stored = new Map<string, Reading>();
  /** The node's last complete archive; null if the store has none, undefined until it is listed. */
  #lastComplete: Archive | null | undefined;
  /** Set while a read runs past its time limit. Each further read would block another thread. */
  #isStuck = false;
  readonly #deleted = new DeletedFiles();
  #warnings: readonly string[] = [];
  #period = { startMillis: Number.NEGATIVE_INFINITY, archives: 0 };

  constructor(options: InclusionOptions) {
    this.#options = options;
  }

  /**
   * Reads the files, and stores them unless the backup has them already. Call this after the data
   * has been received: the files then have every at-rest key that the data needs.
   * @param keepsEarlier whether any complete archive of this node is enough for the backup
   */
  async store(store: BackupStore, state: State, keepsEarlier = false): Promise<IncludedFiles> {
    const reading = await this.#readInTime();
    try {
      const earlier = keepsEarlier ? await this.#completeArchives(store) : [];
      if (earlier.some(({ backup }) => backup === state.name))
        return { count: 0, failure: undefined };
      const problems = [...reading.problems, ...(await this.#missingPods(store, reading))];
      const stored = await this.#storeChanges(store, state, { ...reading, problems });
      const warnings = reading.warnings?.filter((each) => !this.#warnings.includes(each)) ?? [];
      this.#warnings = reading.warnings ?? this.#warnings;
      return { ...stored, warnings: warnings.map(shownText) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return { count: 0, failure: failureOf([...reading.problems, error.message]) };
    }
  }

  async #completeArchives(store: BackupStore): Promise<Archive[]> {
    return archivesIn(await store.list())
      .filter(({ node, isComplete }) => node === this.#node && isComplete)
      .sort((a, b) => a.millis - b.millis);
  }

  async #missingPods(store: BackupStore, { pods }: Reading): Promise<string[]> {
    const { clock, staticPods } = this.#options;
    if (staticPods === undefined) return [];
    if (this.#lastComplete === undefined)
      this.#lastComplete =
        (await this.#completeArchives(store)).findLast((each) => each.isControlPlane) ?? null;
    const last = this.#lastComplete;
    if (last === null || pods >= last.pods) return [];
    if (clock.wallMillis() - last.millis > MISSING_POD_DAYS * DAY) return [];
    return [
      `${staticPods} has only ${pods} of the ${last.pods} static pods in the backup ${last.backup}`,
    ];
  }

  /** @throws StoreError */
  async #storeChanges(
    store: BackupStore,
    { name: backup, revision }: State,
    reading: Reading,
  ): Promise<IncludedFiles> {
    const { clock, keys, staticPods } = this.#options;
    const { tree, pods, problems } = reading;
    const result = (...more: string[]): IncludedFiles => ({
      count: tree.files.length,
      failure: failureOf([...problems, ...more]),
    });
    const isComplete = problems.length === 0;
    const before = this.#stored.get(backup);
    if (before === undefined && tree.files.length === 0 && !isComplete) return result();
    if (before !== undefined) {
      const now = {
        tree,
        isComplete,
        hasAllPods: pods > 0 && pods >= (this.#lastComplete ?? before).pods,
        neededIn: (files: FileTree) => neededPaths(files, reading.layout),
      };
      await this.#deleted.keep(before.tree, now, clock.monotonicMillis());
      const changed = changedFiles(before.tree, tree);
      const isRepaired = isComplete && before.problems.length > 0;
      if (changed.length === 0 && !isRepaired) return result();
      if (changed.length > 0 && this.#isPeriodFull() && !changed.some(isEncryptionConfig))
        return result(
          `${changed[0]?.path} has changed again, after ${CHANGES.maxArchives} changes in an hour`,
        );
    }

    const kind = { isControlPlane: staticPods !== undefined, pods, isComplete };
    const facts = { backup, revision, millis: clock.wallMillis(), node: this.#node, ...kind };
    const archive = await storeArchive(store, facts, tree, keys);
    if (isComplete) this.#lastComplete = archive;
    this.#remember(backup, reading);
    return { ...result(), archive, tree };
  }

  #remember(backup: string, reading: Reading): void {
    if (this.#stored.delete(backup)) this.#period.archives++;
    this.#stored.set(backup, reading);
    for (const name of [...this.#stored.keys()].slice(0, -REMEMBERED_BACKUPS))
      this.#stored.delete(name);
  }

  #isPeriodFull(): boolean {
    const now = this.#options.clock.monotonicMillis();
    if (now - this.#period.startMillis >= CHANGES.periodMillis)
      this.#period = { startMillis: now, archives: 0 };
    return this.#period.archives >= CHANGES.maxArchives;
  }

  /** Never rejects: whatever goes wrong with the files must not cost the data. */
  async #readInTime(): Promise<Reading> {
    const failed = (problem: string): Reading => ({
      tree: new FileTree(),
      pods: 0,
      problems: [problem],
    });
    const late = failed(`reading them takes more than ${READ_MILLIS / 1000} s`);
    if (this.#isStuck) return late;
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(READ_MILLIS, () => {
        this.#isStuck = true;
        resolve(late);
      });
      const end = (reading: Reading): void => {
        timer.cancel();
        this.#isStuck = false;
        resolve(reading);
      };
      this.#read().then(end, (error: unknown) => end(failed(errorMessage(error))));
    });
  }

  async #read(): Promise<Reading> {
    const { paths, staticPods } = this.#options;
    const reader = new TreeReader(ARCHIVE_LIMITS);
    if (staticPods === undefined) {
      for (const path of paths) await reader.add(path, 'required');
      return { tree: reader.tree, pods: 0, problems: [...reader.problems] };
    }
    const { member, pods, warnings, node } = await addControlPlane(reader, staticPods, paths);
    this.#node = nodeName(member ?? this.#node);
    return {
      tree: reader.tree,
      pods,
      problems: [...reader.problems],
      warnings,
      layout: node?.layout,
    };
  }
}

async function neededPaths(tree: FileTree, layout: Layout | undefined): Promise<string[]> {
  const { needs = [] } = layout === undefined ? {} : await needsOf(tree, layout, hostname());
  return needs.filter(({ lack }) => lack !== 'harmless').map(({ path }) => path);
}

/** Returns the files that are new, different or gone. */
function changedFiles(before: FileTree, after: FileTree): FileTree['files'] {
  const gone = before.files.filter(({ path }) => after.get(path) === undefined);
  const different = after.files.filter(({ path, kind, content, uid, gid, mode }) => {
    const old = before.get(path);
    const hasSameAccess = old?.uid === uid && old.gid === gid && old.mode === mode;
    return !(hasSameAccess && old.kind === kind && old.content.equals(content));
  });
  return [...different, ...gone];
}

function failureOf(problems: readonly string[]): ToolError | undefined {
  if (problems.length === 0) return undefined;
  const shown = problems.slice(0, SHOWN_PROBLEMS).map(shownText);
  if (problems.length > shown.length) shown.push(`and ${problems.length - shown.length} more`);
  return new ToolError('io', `the data is backed up, but not all files: ${shown.join('; ')}`);
}
