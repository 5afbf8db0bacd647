/** Kinds of lines, by their first character. */
const KINDS: Readonly<Record<string, string>> = { '+': 'added', '-': 'removed' };

/**
 * Pairs the lines of a diff where some removed lines are followed by as many added ones. Returns,
 * for the index of each such line, the line that it is paired with.
 */
function counterparts(lines: readonly string[]): Map<number, string> {
  const pairs = new Map<number, string>();
  const signs = lines.map((line) => line[0] ?? ' ').join('');
  for (const { index, 1: removed = '', 2: added = '' } of signs.matchAll(/(-+)(\+*)/g)) {
    if (removed.length !== added.length) continue;
    for (let at = index; at < index + removed.length; at++) {
      pairs.set(at, lines[at + removed.length] ?? '');
      pairs.set(at + removed.length, lines[at] ?? '');
    }
  }
  return pairs;
}

/** Marks the words in which a line differs from another. */
function Marked({ text, other }: { readonly text: string; readonly other: string }) {
  const [words = [], others = []] = [text, other].map((line) => line.match(/\w+|./gsu) ?? []);
  const shared = Math.min(words.length, others.length);
  let start = 0;
  while (start < shared && words[start] === others[start]) start++;
  let end = 0;
  while (start + end < shared && words.at(-1 - end) === others.at(-1 - end)) end++;
  return (
    <>
      {words.slice(0, start).join('')}
      <mark>{words.slice(start, words.length - end).join('')}</mark>
      {words.slice(words.length - end).join('')}
    </>
  );
}

/** Shows a unified diff in `etcdkit ui`, with the changed words of replaced lines highlighted. */
export function Diff({ lines }: { readonly lines: readonly string[] }) {
  const pairs = counterparts(lines);
  return (
    <div class="code diff">
      {lines.map((line, at) => {
        if (line.startsWith('@@')) return at > 0 && <div class="hunk">⋯</div>;
        const other = pairs.get(at)?.slice(1);
        const text = line.slice(1);
        return (
          <div key={at} class={`line ${KINDS[line[0] ?? ''] ?? ''}`}>
            <span class="sign">{line[0]}</span>
            <span>{other === undefined ? text : <Marked text={text} other={other} />}</span>
          </div>
        );
      })}
    </div>
  );
}
