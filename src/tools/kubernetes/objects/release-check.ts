import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { recordedRelease } from '../../decoding/content-match.js';
import { textAt } from '../../decoding/object-fields.js';
import { keyPages, prefixRange } from '../../sources/source.js';
import type { HarmAssessment, PlannedState } from './harm-check.js';
import { contentOf, type StoredObject } from './stored-object.js';

/** A Secret or ConfigMap in which Helm stores one revision of a release. */
interface ReleaseRecord {
  readonly path: string;
  /** The revision of the release, as Helm counts: 7 for `sh.helm.release.v1.web.v7`. */
  readonly number: number;
  readonly createRevision: number;
}

/**
 * Checks that a restore leaves Helm's records consistent with the objects. Helm takes the last
 * record of a release for the truth, whatever has become of the objects. If we reset a release to
 * its revision 7 while the record of revision 8 stays, the next upgrade starts from the values of
 * 8.
 */
export class ReleaseCheck {
  readonly #state: PlannedState;
  readonly #deleted: ReadonlySet<string>;
  /** The cluster's records of each release, the newest first. */
  readonly #records = new Map<string, ReleaseRecord[]>();

  /** @param deleted the paths of the objects that are deleted after the plan */
  constructor(state: PlannedState, deleted: ReadonlySet<string>) {
    this.#state = state;
    this.#deleted = deleted;
  }

  /** Judges the write of a record, or the overwrite of an object that belongs to a release. */
  async judge(object: StoredObject): Promise<HarmAssessment> {
    const { now, plannedAt, currentAt } = this.#state;
    const record = recordedRelease(object.keyValue.key);
    const exists = (await currentAt(object.path)) !== undefined;
    if (record === undefined && !exists) return {};
    const content = contentOf(object, now.options);
    const note = (field: string) =>
      textAt(content, 'metadata', 'annotations', `meta.helm.sh/release-${field}`);
    const { name = note('name'), namespace = note('namespace') } = record ?? {};
    if (name === undefined || namespace === undefined) return {};
    const [last] = await this.#recordsOf(name, namespace);
    // All is well if the newest record is itself written by the plan.
    if (last === undefined || plannedAt(last.path) !== undefined) return {};
    const fact = `Helm keeps the later revision ${last.number} of the release ${shownText(name)}, with its values`;
    if (record === undefined) {
      return last.createRevision > object.revision
        ? { warning: `${fact}, and its next upgrade may apply them again` }
        : {};
    }
    const number = numberOf(object.path);
    const status = textAt(content, 'metadata', 'labels', 'status');
    // Helm's label `status` says whether this revision was the deployed one. If the record is not
    // decrypted, the label is unknown, and the newest of the restored records is taken for the
    // deployed one.
    const isLast = plannedAt(object.path.replace(/\d+$/, String(number + 1))) === undefined;
    const wasDeployed = status === undefined ? isLast : status === 'deployed';
    if (last.number <= number || !wasDeployed) return {};
    const command = ['helm', 'rollback', name, String(number), '-n', namespace]
      .concat(this.#state.apiServer?.flags ?? [])
      .map(shellWord)
      .join(' ');
    const reason = `${fact}; to take back all that followed revision ${number}: ${command}`;
    // An existing record is not overwritten. A missing one is written, because `helm rollback`
    // needs it, but the restore is reported as incomplete.
    return exists ? { refusal: reason } : { impairment: reason };
  }

  async #recordsOf(name: string, namespace: string): Promise<ReleaseRecord[]> {
    const { now } = this.#state;
    const start = `${namespace}/sh.helm.release.v1.${name}.v`;
    const known = this.#records.get(start);
    if (known !== undefined) return known;
    const records: ReleaseRecord[] = [];
    for (const directory of ['secrets', 'configmaps']) {
      const range = prefixRange(now.keyOf(`${directory}/${start}`));
      for await (const { keyValues } of keyPages(now.source, { range, keysOnly: true })) {
        for (const { key, createRevision } of keyValues) {
          const path = key.toString().slice(now.prefix.length);
          if (recordedRelease(key)?.name !== name || this.#deleted.has(path)) continue;
          records.push({ path, number: numberOf(path), createRevision });
        }
      }
    }
    this.#records.set(start, records);
    return records.sort((a, b) => b.number - a.number);
  }
}

function numberOf(path: string): number {
  return Number(/\d+$/.exec(path)?.[0]);
}
