import { type KeyText, keyText } from '../../../base/bytes.js';
import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { forEachOperation, putOf } from '../../../protocol/proto/requests/writes.js';
import { EntryType } from '../../../raft/types.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { MAX_KEYS } from '../outcomes/known-keys.js';
import { loggedRequestOf, operationOf } from '../outcomes/logged-request.js';

/** A client may put any number into a condition. One this high is made up, and is ignored. */
const MAX_REVISION = 2 ** 50;

interface OpenedLog {
  readonly reader: EntryLog;
  readonly verdict: { readonly damage?: unknown };
}

/**
 * Facts that one pass over a log collects from its requests, whether these succeeded or not. A
 * replay and a salvage need them before they begin, for example to know which values to keep in
 * memory.
 */
export class LogContents {
  static readonly #known = new WeakMap<EntryLog, LogContents>();
  /** The entries that add, change or remove members, or publish their names and URLs. */
  readonly memberEntries: EntryFields[] = [];
  /**
   * The keys whose stored value or lease a request reads, as a condition on a value does. A replay
   * must keep their rows. Undefined if that may be any key.
   */
  valueKeys: Set<KeyText> | undefined = new Set();
  /** The highest revision that a condition or a compaction names. */
  namedRevision = 0;
  hasV2Writes = false;
  /**
   * The index of the first entry that enables authentication and whose sender was not logged in,
   * which suggests that authentication was off until then. 0 if there is none.
   */
  authEnabledAt = 0;
  /**
   * Whether the log is that of a standby, whose rows were copied from its source and not made by
   * puts.
   */
  isOfStandby = false;

  /** Reads a log. The result is cached, so that each log is read for this only once. */
  static async of(given: EntryLog | undefined): Promise<LogContents> {
    const log = given?.only ?? given;
    const known = log && LogContents.#known.get(log);
    if (known !== undefined) return known;
    const contents = new LogContents();
    await log?.entries((entry) => (entry.isVerified ? contents.#take(entry) : undefined));
    if (log !== undefined) LogContents.#known.set(log, contents);
    return contents;
  }

  /**
   * Collects the contents while a log is opened, which saves {@link of} its pass. They are dropped if
   * the log turns out to have damaged or replaced entries, which must not count.
   */
  static async whileOpening<Log extends OpenedLog>(
    open: (onEntry: (entry: EntryFields) => void) => Promise<Log>,
  ): Promise<Log> {
    const contents = new LogContents();
    const log = await open((entry) => contents.#take(entry));
    const areAllValid = log.reader.outline.writtenRuns.every(
      ({ isVerified, lastIndex, writtenIndex }) => isVerified && lastIndex === writtenIndex,
    );
    const isUndamaged = log.verdict.damage === undefined && log.reader.outline.damage.length === 0;
    if (isUndamaged && areAllValid) LogContents.#known.set(log.reader, contents);
    return log;
  }

  #take(entry: EntryFields): void {
    const logged = loggedRequestOf(entry);
    if (entry.type !== EntryType.Normal || logged.kind === 'clusterMemberAttrSet') {
      this.memberEntries.push({ ...entry, data: Buffer.from(entry.data) });
    } else if (logged.kind === 'other') this.hasV2Writes = true;
    else if (logged.kind === 'follow') [this.isOfStandby, this.valueKeys] = [true, undefined];
    else if (logged.kind === 'compaction') this.#name(logged.request.revision);
    else if (logged.kind === 'authEnable' && logged.caller.username === '')
      this.authEnabledAt ||= entry.index;
    forEachOperation(operationOf(logged), ({ $case, value }) => {
      if ($case === 'requestPut' && putOf(value).needsKey) this.#ask(value.key);
      if ($case !== 'requestTxn') return;
      for (const { key, rangeEnd, target, result, targetUnion } of value.compare) {
        if (target >= CompareTarget.VALUE) this.#ask(key, rangeEnd.length > 0);
        else if (result === CompareResult.EQUAL) this.#name(Number(targetUnion?.value));
      }
    });
  }

  #ask(key: Buffer, isRange = false): void {
    if (isRange || this.valueKeys?.size === MAX_KEYS) this.valueKeys = undefined;
    this.valueKeys?.add(keyText(key));
  }

  #name(revision: number): void {
    if (revision > this.namedRevision && revision < MAX_REVISION) this.namedRevision = revision;
  }
}
