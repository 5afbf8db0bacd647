import { useMemo } from 'preact/hooks';

/** A block has up to this many characters. It ends with a line, unless one line is longer. */
const BLOCK = /.{1,10000}$|.{0,9999}\n|.{1,10000}/gsu;

/**
 * Shows a text of any length in `etcdkit ui`. A browser needs up to a minute to lay out a megabyte,
 * so the text is divided into blocks, of which it lays out only those in view.
 */
export function LongText({ text }: { readonly text: string }) {
  const blocks = useMemo(() => text.match(BLOCK) ?? [], [text]);
  if (blocks.length < 2) return <>{text}</>;
  return (
    <>
      {blocks.map((block, at) => (
        <span key={at} class="block">
          {block}
        </span>
      ))}
    </>
  );
}
