import { type Hunk, shortestHunks } from './hunks.js';
import type { Merged, Versions } from './merge-values.js';

/*
 * The fallback of `revert` for texts that cannot be merged by fields, such as an nginx
 * configuration. It works on three versions of the text: before the change that is taken back,
 * right after it, and now.
 */

const LINE = /[^\n]*\n|[^\n]+/g;

/**
 * Replaces the lines from `start` to before `end` of the text as it was right after the change. The
 * `undo` edits lead from there back to the earlier text, and the `later` ones to the present text.
 */
interface Edit extends Hunk<string> {
  readonly side: 'undo' | 'later';
}

/** Edits that overlap or touch, and so must be settled together. */
interface Region {
  readonly start: number;
  end: number;
  readonly edits: Edit[];
}

/**
 * Takes a change back in a text by a three-way merge of its lines, and keeps the later changes. As
 * in git, edits of neighbouring lines are a conflict; the result then has the earlier lines.
 * Returns undefined for single lines, and for texts that differ too much.
 */
export function mergeLines(versions: Versions<string>): Merged<string> | undefined {
  const [before = [], after = [], now = []] = versions.map((text) => text.match(LINE) ?? []);
  if (Math.max(before.length, after.length, now.length) < 2) return undefined;
  const [undoing, later] = [editsOf(after, before, 'undo'), editsOf(after, now, 'later')];
  if (undoing === undefined || later === undefined) return undefined;
  const conflicts: string[] = [];
  let [value, at] = ['', 0];
  /** By how many lines the later edits have moved the region, for the line number of a conflict. */
  let shift = 0;
  for (const region of regionsOf([...undoing, ...later])) {
    const changed = after.slice(region.start, region.end).join('');
    const earlier = linesOf(region, 'undo', after).join('');
    const presentLines = linesOf(region, 'later', after);
    const present = presentLines.join('');
    if (new Set([earlier, changed, present]).size === 3)
      conflicts.push(`line ${region.start + shift + 1}`);
    value += after.slice(at, region.start).join('') + (earlier === changed ? present : earlier);
    shift += presentLines.length - (region.end - region.start);
    at = region.end;
  }
  return { value: value + after.slice(at).join(''), conflicts };
}

function editsOf(from: string[], to: string[], side: Edit['side']): Edit[] | undefined {
  return shortestHunks(from, to, to)?.map((hunk) => ({ ...hunk, side }));
}

function regionsOf(edits: readonly Edit[]): Region[] {
  const regions: Region[] = [];
  for (const edit of edits.toSorted((a, b) => a.start - b.start)) {
    const last = regions.at(-1);
    if (last === undefined || edit.start > last.end) {
      regions.push({ start: edit.start, end: edit.end, edits: [edit] });
    } else {
      last.end = Math.max(last.end, edit.end);
      last.edits.push(edit);
    }
  }
  return regions;
}

/**
 * Returns the lines of a region after the edits of one side: its earlier lines for `undo`, and its
 * present lines for `later`.
 */
function linesOf({ start, end, edits }: Region, side: Edit['side'], base: string[]): string[] {
  const parts: (readonly string[])[] = [];
  let at = start;
  for (const edit of edits.filter((each) => each.side === side)) {
    parts.push(base.slice(at, edit.start), edit.items);
    at = edit.end;
  }
  return [...parts.flat(), ...base.slice(at, end)];
}
