import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { recordedRelease } from '../../decoding/content-match.js';
import { textAt } from '../../decoding/object-fields.js';
import { keyPages, prefixRange } from '../../sources/source.js';
import type { PlannedState, Verdict } from './harm-check.js';
import { contentOf, type StoredObject } from './stored-object.js';

interface ReleaseRecord {
  readonly path: string;
  /** Helm's revision. */
  readonly number: number;
  readonly createRevision: number;
}

/** Helm believes the last record of a release, whatever has become of the objects. */
export class ReleaseCheck {
  readonly #state: PlannedState;
  readonly #deleted: ReadonlySet<string>;
  /** By namespace and name, the last one first. */
  readonly #records = new Map<string, ReleaseRecord[]>();

  /** @param deleted the paths of the objects that are deleted after the plan */
  constructor(state: PlannedState, deleted: ReadonlySet<string>) {
    this.#state = state;
    this.#deleted = deleted;
  }

  async judge(object: StoredObject): Promise<Verdict> {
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
    if (last === undefined || plannedAt(last.path) !== undefined) return {};
    const fact = `Helm keeps the later revision ${last.number} of the release ${shownText(name)}, with its values`;
    if (record === undefined) {
      return last.createRevision > object.revision
        ? { warning: `${fact}, and its next upgrade may apply them again` }
        : {};
    }
    const number = numberOf(object.path);
    const status = textAt(content, 'metadata', 'labels', 'status');
    // Of the records that are not decrypted, the last one was deployed.
    const isLast = plannedAt(object.path.replace(/\d+$/, String(number + 1))) === undefined;
    if (last.number <= number || !(status === undefined ? isLast : status === 'deployed'))
      return {};
    const command = ['helm', 'rollback', name, String(number), '-n', namespace]
      .concat(this.#state.apiServer?.flags ?? [])
      .map(shellWord)
      .join(' ');
    const reason = `${fact}; to take back all that followed revision ${number}: ${command}`;
    // Helm can only roll back to a record that it has.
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
