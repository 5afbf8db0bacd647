import { useMemo, useState } from 'preact/hooks';
import { LongText } from './long-text.js';
import { countText } from './text.js';

/** Kinds of lines, by their first character. A remark says that a final newline is missing. */
const KINDS: Readonly<Record<string, string>> = { '+': 'added', '-': 'removed', '\\': 'remark' };
/** Further lines are shown on request and without colours, which are too slow for 100,000. */
const FIRST_LINES = 2000;
/** Of a text that is longer than `above`, only `kept` characters at each end are shown at first. */
const FOLD = { above: 2000, kept: 100 };
/** A mark grows to whole words, by at most this many characters at each end. */
const WORD_CHARACTERS = 40;

/**
 * Pairs the lines of a diff where some removed lines are followed by as many added ones. Lines that
 * are folded are paired in any case, or their difference might be hidden. Returns, for the index of
 * each such line, the line that it is paired with.
 */
function counterparts(lines: readonly string[]): Map<number, string> {
  const pairs = new Map<number, string>();
  const signs = lines.map((line) => line[0] ?? ' ').join('');
  for (const match of signs.matchAll(/(-+)(\\?)(\+*)/g)) {
    const { index, 1: removed = '', 2: remark = '', 3: added = '' } = match;
    const places = (from: number, { length }: string): number[] =>
      Array.from({ length }, (_, at) => from + at).filter(
        (at) => removed.length === added.length || (lines[at]?.length ?? 0) > FOLD.above,
      );
    const others = places(index + removed.length + remark.length, added);
    for (const [at, place] of places(index, removed).entries()) {
      const other = others[at];
      if (other === undefined) break;
      pairs.set(place, lines[other] ?? '').set(other, lines[place] ?? '');
    }
  }
  return pairs;
}

/** Moves a position out of the middle of a character that takes two code units. */
function whole(text: string, at: number, step: 1 | -1): number {
  return /[\udc00-\udfff]/.test(text[at] ?? '') ? at + step : at;
}

/** Shows the ends of a long text, with a button for its middle. */
function Folded({ text }: { readonly text: string }) {
  const [isOpen, setOpen] = useState(false);
  if (isOpen || text.length <= FOLD.above) return <LongText text={text} />;
  const [start, end] = [whole(text, FOLD.kept, 1), whole(text, text.length - FOLD.kept, -1)];
  return (
    <>
      {text.slice(0, start)}
      <button type="button" class="fold" onClick={() => setOpen(true)}>
        Show {countText(end - start, 'more character')}
      </button>
      {text.slice(end)}
    </>
  );
}

/** Marks the words in which a line differs from another. */
function Marked({ text, other }: { readonly text: string; readonly other: string }) {
  if (text === other) return <Folded text={text} />;
  const shared = Math.min(text.length, other.length);
  let [start, tail] = [0, 0];
  while (start < shared && text[start] === other[start]) start++;
  while (start + tail < shared && text.at(-1 - tail) === other.at(-1 - tail)) tail++;
  const isInWord = (at: (line: string) => number): boolean =>
    [text, other].some((line) =>
      /^\w\w$/.test(line.slice(Math.max(0, at(line) - 1), at(line) + 1)),
    );
  for (let left = WORD_CHARACTERS; left > 0 && start > 0 && isInWord(() => start); left--) start--;
  for (
    let left = WORD_CHARACTERS;
    left > 0 && tail > 0 && isInWord(({ length }) => length - tail);
    left--
  )
    tail--;
  const [from, to] = [whole(text, start, -1), whole(text, text.length - tail, 1)];
  return (
    <>
      <Folded text={text.slice(0, from)} />
      <mark>
        <Folded text={text.slice(from, to)} />
      </mark>
      <Folded text={text.slice(to)} />
    </>
  );
}

function rowsOf(lines: readonly string[]) {
  const pairs = counterparts(lines);
  return lines.slice(0, FIRST_LINES).map((line, at) => {
    if (line.startsWith('@@')) return at > 0 && <div class="hunk">⋯</div>;
    const other = pairs.get(at)?.slice(1);
    const text = line.slice(1);
    return (
      <div key={at} class={`line ${KINDS[line[0] ?? ''] ?? ''}`}>
        <span class="sign">{line[0]}</span>
        <span>
          {other === undefined ? <Folded text={text} /> : <Marked text={text} other={other} />}
        </span>
      </div>
    );
  });
}

/** Shows a unified diff in `etcdkit ui`, with the changed words of replaced lines highlighted. */
export function Diff({ lines }: { readonly lines: readonly string[] }) {
  const [showsAll, setShowsAll] = useState(false);
  // The page is drawn again at each poll.
  const [rows, rest] = useMemo(
    () => [rowsOf(lines), lines.slice(FIRST_LINES).join('\n')] as const,
    [lines],
  );
  return (
    <div class="code diff">
      {rows}
      {showsAll && (
        <div class="rest">
          <LongText text={rest} />
        </div>
      )}
      {!showsAll && rest !== '' && (
        <button type="button" class="fold" onClick={() => setShowsAll(true)}>
          Show {countText(lines.length - FIRST_LINES, 'more line')}
        </button>
      )}
    </div>
  );
}
