import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainValue,
  parseJson,
} from '../../../base/plain-value.js';
import { valueAt } from '../object-fields.js';
import { mergeLines } from './merge-lines.js';
import {
  areAll,
  canonicalText,
  interleaved,
  type Merged,
  mapVersions,
  mergeValues,
  type Versions,
} from './merge-values.js';
import { type Entry, flowText, readWritten, VERBATIM, type Written } from './written-value.js';

/*
 * Takes one change back in a JSON or YAML text, such as a plain value or a file in a ConfigMap, for
 * `revert`. `merge-values.ts` decides what the value becomes. This file writes that value so that
 * the present text keeps its layout, comments and order, which parsing and printing it would lose.
 *
 * As in YAML, a `flow` collection is written in brackets (so all of JSON is), and a `block` one by
 * indentation.
 */

const BYTE_ORDER_MARK = /^\ufeff?/;
const LINE_END = /\r?\n|$/g;

/**
 * Takes a change back in a text: by fields if it is JSON or YAML, and otherwise by lines. Returns
 * undefined if neither works.
 * @param versions the text before the change, right after it, and now
 */
export function mergeFile(versions: Versions<string>): Merged<string> | undefined {
  const byFields = mergeText(versions);
  if (byFields !== undefined) return byFields;
  const byLines = mergeLines(versions);
  // A merge by lines can unbalance brackets, lose an anchor or repeat a name. So if all three
  // versions were valid JSON or YAML, the result must be too.
  const breaks = (isValid: (text: string) => boolean): boolean =>
    byLines !== undefined && versions.every(isValid) && !isValid(byLines.value);
  return breaks(isJson) || breaks((text) => readWritten(text) !== undefined) ? undefined : byLines;
}

/**
 * Takes a change back in a JSON or YAML text. The changed fields are copied from the earlier text
 * into the present one, and the rest stays as it is written. Returns undefined if the texts have no
 * fields, if the change has touched only layout or comments, or if the new text does not parse to
 * the merged value.
 */
export function mergeText(versions: Versions<string>): Merged<string> | undefined {
  const texts = mapVersions(versions, (text) => text.replace(BYTE_ORDER_MARK, ''));
  const documents = mapVersions(texts, readWritten);
  if (!areAll(documents, (one) => one !== undefined)) return undefined;
  const [before, after, now] = documents;
  if (documents.some(({ length }) => length !== now.length)) return undefined;
  if (isSameValue(valuesOf(before), valuesOf(after))) return undefined;
  const writer = new TextWriter(texts[0], texts[2]);
  const merges = now.map((_, index) =>
    mergeValues(
      mapVersions(documents, (all) => all[index]?.value),
      { mergeText: mergeLines, onMerged: (merged, from) => writer.origins.set(merged, from) },
    ),
  );
  const wanted = merges.map(({ value }) => value ?? null);
  let [text, at] = ['', 0];
  for (const [index, node] of now.entries()) {
    const value = wanted[index] ?? null;
    text +=
      texts[2].slice(at, node.start) +
      (writer.inPlace(value, node, before[index]) ?? flowText(value));
    at = endOf(node, texts[2]);
  }
  text += texts[2].slice(at);
  if (!isSameValue(valuesOf(readWritten(text) ?? []), wanted)) return undefined;
  if (isJson(texts[2]) && !isJson(text)) return undefined;
  return {
    value: (BYTE_ORDER_MARK.exec(versions[2])?.[0] ?? '') + text,
    conflicts: merges.flatMap(({ conflicts }) =>
      conflicts.map((path) => path.replaceAll(VERBATIM, '')),
    ),
  };
}

/** An entry of a merged map or list, and its places in the present and the earlier text. */
interface Member {
  /** Undefined in a list. */
  readonly name: string | undefined;
  readonly value: PlainValue;
  readonly now: Entry | undefined;
  readonly before: Entry | undefined;
}

/** Writes merged values, reusing as much as possible of the present and the earlier text. */
class TextWriter {
  /** For each merged map or list, the three versions that it was merged from. */
  readonly origins = new Map<PlainValue, Versions<PlainValue>>();
  readonly #before: string;
  readonly #now: string;
  readonly #newline: string;

  constructor(before: string, now: string) {
    this.#before = before;
    this.#now = now;
    this.#newline = now.includes('\r\n') ? '\r\n' : '\n';
  }

  /**
   * Returns the text for a merged value, to be put where the node `now` is in the present text.
   * Returns undefined if only replacing the node is not enough. The caller then writes the whole
   * entry anew, including its name or dash.
   * @param before the same node in the earlier text, if it has one
   */
  inPlace(value: PlainValue, now: Written, before: Written | undefined): string | undefined {
    const present = this.#now.slice(now.start, endOf(now, this.#now));
    if (isSameValue(value, now.value)) return present;
    const members = this.#membersOf(value, now, before);
    if (members.length > 0 && now.entries.length > 0) {
      return now.style === 'flow'
        ? this.#flow(members, now, before)
        : this.#block(members, now, before);
    }
    if (before === undefined || !isSameValue(value, before.value)) return undefined;
    const earlier = this.#before.slice(before.start, before.end);
    const isInline = (node: Written, text: string): boolean =>
      node.style === 'flow' ||
      (node.style === undefined &&
        /^[^\n|>][^\n]*$/.test(text) &&
        !flowText(node.value).startsWith('!'));
    return isInline(now, present) && isInline(before, earlier) ? earlier : undefined;
  }

  /**
   * Returns the entries of a merged map or list in the order in which they are written. Empty if
   * the value is a scalar, or of another type than the node that it replaces.
   */
  #membersOf(value: PlainValue, now: Written, before: Written | undefined): Member[] {
    if (isPlainObject(value) && isPlainObject(now.value)) {
      const byName = (node: Written | undefined) =>
        new Map(node?.entries.map((entry) => [entry.name, entry]));
      const [present, earlier] = [byName(now), byName(before)];
      return interleaved(
        [...present.keys()],
        [...new Set([...earlier.keys(), ...Object.keys(value)])],
      ).flatMap((name) => {
        const member = valueAt(value, name);
        return member === undefined
          ? []
          : { name, value: member, now: present.get(name), before: earlier.get(name) };
      });
    }
    if (!isPlainList(value) || !isPlainList(now.value)) return [];
    const [present, earlier] = [finderOf(now), finderOf(before)];
    return value.map((item) => {
      const [old, , current] = this.origins.get(item) ?? [item, item, item];
      return { name: undefined, value: item, now: present(current), before: earlier(old) };
    });
  }

  /**
   * Writes a collection in brackets. An entry of the present text keeps what follows it: its comma,
   * and in YAML perhaps a comment. Any other entry is followed by a comma and the usual white
   * space.
   */
  #flow(members: readonly Member[], now: Written, before: Written | undefined): string {
    const text = this.#now;
    const { entries } = now;
    const opening = text.slice(now.start, entries[0]?.start);
    const gaps = new Map(
      entries
        .slice(0, -1)
        .map((entry, at) => [entry, text.slice(entry.node.end, entries[at + 1]?.start)]),
    );
    const [first, second] = before?.style === 'flow' ? before.entries : [];
    const earlierGap =
      first && second && !opening.includes('\n')
        ? this.#before.slice(first.node.end, second.start)
        : undefined;
    // The white space after a comma is copied from between two present entries, or else from
    // between two earlier ones, or else from after the opening bracket.
    const [presentGap] = gaps.values();
    const model = presentGap ?? earlierGap ?? opening;
    const usual = `,${model.slice(model.trimEnd().length)}`;
    const parts = members.map((member, at) => {
      const gap = at === members.length - 1 ? '' : ((member.now && gaps.get(member.now)) ?? usual);
      return this.#entry(member, now, before) + gap;
    });
    return opening + parts.join('') + text.slice(entries.at(-1)?.node.end, now.end);
  }

  /**
   * Writes an indented collection. Each entry keeps the comment lines above it. The comments of a
   * removed entry pass to the next entry.
   */
  #block(members: readonly Member[], now: Written, before: Written | undefined): string {
    const indent = this.#newline + ' '.repeat(columnOf(this.#now, now.start));
    const kept = new Set(members.map((member) => member.now));
    const leads = new Map<Entry | undefined, string>();
    let pending = '';
    for (const [entry, lines] of linesAbove(now, this.#now)) {
      if (kept.has(entry)) leads.set(entry, pending + lines);
      pending = kept.has(entry) ? '' : pending + lines.trimEnd();
    }
    const earlier = before?.style === 'block' ? linesAbove(before, this.#before) : undefined;
    const parts = members.map((member, at) => {
      let lead = leads.get(member.now) ?? (member.before && earlier?.get(member.before)) ?? '';
      if (member.now === undefined) {
        // An entry that comes back brings the comment that it had in the earlier text. But the
        // comment may have stayed in the present text when the entry was deleted, and must then not
        // be doubled.
        const next = members[at + 1]?.now;
        const left = leads.get(next);
        if (left?.startsWith(lead)) leads.set(next, left.slice(lead.length));
        else if (lead.trim() !== '' && this.#now.includes(lead.trim())) lead = '';
      }
      return lead + indent + this.#entry(member, now, before);
    });
    return parts.join('').trimStart() + pending;
  }

  /**
   * Writes one entry with its name or dash. It is the present entry with a new value if possible,
   * else a copy of the earlier entry with its indentation adjusted, else new text on one line. In a
   * block, the result includes the rest of the entry's last line.
   */
  #entry(
    { name, value, now, before }: Member,
    parent: Written,
    oldParent: Written | undefined,
  ): string {
    const isBlock = parent.style === 'block';
    const endIn = (text: string, { node }: Entry): number =>
      isBlock ? lineEnd(text, node.end) : node.end;
    const isAlike = oldParent?.style === parent.style;
    const inner = now && this.inPlace(value, now.node, isAlike ? before?.node : undefined);
    if (now !== undefined && inner !== undefined) {
      const text = this.#now;
      return (
        text.slice(now.start, now.node.start) +
        inner +
        text.slice(endOf(now.node, text), endIn(text, now))
      );
    }
    if (before === undefined || !isAlike || !isSameValue(value, before.node.value)) {
      const head = name === undefined ? (isBlock ? '- ' : '') : `${JSON.stringify(name)}: `;
      return head + flowText(value);
    }
    const earlier = this.#before.slice(before.start, endIn(this.#before, before));
    const [from, to] = isBlock
      ? [columnOf(this.#before, before.start), columnOf(this.#now, parent.start)]
      : [0, 0];
    return earlier
      .replace(new RegExp(`\\n {${from}}(?![\\r\\n])`, 'g'), `\n${' '.repeat(to)}`)
      .replace(/\r?\n/g, this.#newline);
  }
}

/**
 * Returns a function that looks up the entry of a list by its value. Each entry is returned only
 * once, so that equal items get different entries.
 */
function finderOf(list: Written | undefined): (value: PlainValue) => Entry | undefined {
  const unused = new Map<string, Entry[]>();
  for (const entry of list?.entries.toReversed() ?? []) {
    const text = canonicalText(entry.node.value);
    if (!unused.get(text)?.push(entry)) unused.set(text, [entry]);
  }
  return (value) => unused.get(canonicalText(value))?.pop();
}

/**
 * Returns the comments and empty lines above each entry of a block, back to the previous entry.
 * Each line in the result is preceded by its line break.
 */
function linesAbove({ entries }: Written, text: string): Map<Entry, string> {
  return new Map(
    entries.map((entry, at) => {
      const previous = entries[at - 1];
      const gap = previous ? text.slice(lineEnd(text, previous.node.end), entry.start) : '';
      return [entry, gap.replace(/\r?\n[^\n]*$/, '')];
    }),
  );
}

function valuesOf(documents: readonly Written[]): PlainValue[] {
  return documents.map(({ value }) => value);
}

function endOf({ style, end }: Written, text: string): number {
  return style === 'block' ? lineEnd(text, end) : end;
}

function lineEnd(text: string, at: number): number {
  LINE_END.lastIndex = at;
  return LINE_END.exec(text)?.index ?? text.length;
}

function columnOf(text: string, at: number): number {
  return at - text.lastIndexOf('\n', at) - 1;
}

function isJson(text: string): boolean {
  return parseJson(text) !== undefined;
}
