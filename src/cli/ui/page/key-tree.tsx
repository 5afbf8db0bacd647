import { useEffect, useRef, useState } from 'preact/hooks';
import type { DeletedKeys, LevelEntry } from './api.js';
import { Loaded, Problem } from './parts.js';
import { linkWith } from './route.js';
import { bytesText, countText, numberText, shownKey } from './text.js';
import { useAnswer } from './use-answer.js';

/** What all levels of a tree have in common. */
interface Tree {
  /** Undefined for the current revision. */
  readonly rev: string | undefined;
  /** The key that is shown, or a prefix to open. */
  readonly selected: string;
  /**
   * The revision from which the history is searched for deleted keys. Undefined leaves that to the
   * server.
   */
  readonly since: string | undefined;
  readonly compacted: number;
}

/**
 * A row of the tree: a key, or a prefix with keys below it. `live` is set if the key or any key
 * below the prefix exists. `deleted` is the number of such keys that were deleted.
 */
type Entry = Pick<LevelEntry, 'name' | 'isDirectory'> & {
  readonly live?: LevelEntry;
  readonly deleted?: number;
};

/**
 * The tree of keys in the Keys view of `etcdkit ui`. Each level is fetched when it is opened.
 * Deleted keys are shown struck through among the others, so that users can find what they have
 * lost.
 */
export function KeyTree({ tree, prefix }: { readonly tree: Tree; readonly prefix: string }) {
  return <Level tree={tree} prefix={prefix} isTop />;
}

interface LevelProps {
  readonly tree: Tree;
  readonly prefix: string;
  readonly isTop?: boolean;
}

function Level({ tree, prefix, isTop }: LevelProps) {
  const { rev, since, compacted } = tree;
  const { data, failure } = useAnswer(
    'deleted',
    { prefix, rev, from: since },
    { isPast: rev !== undefined },
  );
  return (
    <div class={isTop ? 'tree' : 'level'}>
      <Entries tree={tree} prefix={prefix} deleted={data} rev={rev} />
      {failure && <Problem failure={{ message: `Deleted keys are missing: ${failure.message}` }} />}
      {isTop && data === undefined && !failure && <p class="note waiting">Reading deletions…</p>}
      {data && data.more > 0 && <p class="note">and {numberText(data.more)} more deleted</p>}
      {isTop && data && data.since > 2 && (
        <p class="note coverage">
          <span>Keys that were deleted before revision {data.since} are not shown.</span>
          {data.since > compacted + 1 && !since && (
            <a href={linkWith({ since: '1' })}>Read all history</a>
          )}
        </p>
      )}
    </div>
  );
}

interface EntriesProps extends LevelProps {
  readonly deleted: DeletedKeys | undefined;
  readonly rev: string | undefined;
  /** The name at which this page of the level begins. Default: the start of the level. */
  readonly from?: string;
}

/** Shows one page of the rows of a level. After a click on "More keys", it adds the next page. */
function Entries({ tree, prefix, deleted, rev, from = '' }: EntriesProps) {
  const [showsNext, setShowsNext] = useState(false);
  // The further pages belong to the revision of the first, so a renewal would close them.
  const cost = showsNext ? 'dear' : 'paced';
  return (
    <Loaded answer={useAnswer('level', { prefix, rev, from }, { cost, isPast: rev !== undefined })}>
      {({ entries, next, revision }) => {
        const merged = new Map<string, Entry>(
          entries.map((live) => [live.name, { ...live, live }]),
        );
        for (const { name, isDirectory, keys } of deleted?.entries ?? []) {
          if (name < from || (next !== undefined && name >= next)) continue;
          merged.set(name, { isDirectory, ...merged.get(name), name, deleted: keys });
        }
        const sorted = [...merged.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
        const isAlone = sorted.filter(({ isDirectory }) => isDirectory).length === 1;
        return (
          <>
            {sorted.length === 0 && <p class="empty">No keys.</p>}
            <ul class="rows">
              {sorted.map((entry) => (
                <Row key={entry.name} {...{ tree, prefix, entry }} isAlone={isAlone && !from} />
              ))}
            </ul>
            {next !== undefined &&
              (showsNext ? (
                <Entries {...{ tree, prefix, deleted }} rev={String(revision)} from={next} />
              ) : (
                <button type="button" class="row more" onClick={() => setShowsNext(true)}>
                  More keys
                </button>
              ))}
          </>
        );
      }}
    </Loaded>
  );
}

interface RowProps extends LevelProps {
  readonly entry: Entry;
  /** Whether it is the only directory of its level, which then starts open. */
  readonly isAlone: boolean;
}

function Row({ tree, prefix, entry, isAlone }: RowProps) {
  const { name, isDirectory, live, deleted } = entry;
  const [choice, setChoice] = useState<boolean>();
  const item = useRef<HTMLLIElement>(null);
  const isSelected = tree.selected === name;
  const isOnPath = isDirectory && tree.selected.startsWith(name);
  useEffect(() => {
    if (isOnPath) setChoice(true);
  }, [isOnPath]);
  useEffect(() => {
    if (isSelected) item.current?.firstElementChild?.scrollIntoView({ block: 'nearest' });
  }, [isSelected]);
  const isOpen = choice ?? (isAlone || isOnPath);
  const content = (
    <>
      <span class={live ? 'key' : 'key gone'}>{shownKey(name.slice(prefix.length) || name)}</span>
      {deleted !== undefined && (
        <span class="badge deleted">{isDirectory && `${numberText(deleted)} `}deleted</span>
      )}
      <span class="amount">{live && isDirectory && countText(live.keys, 'key')}</span>
      <span class="amount">{live && bytesText(live.bytes, live.isEstimate)}</span>
    </>
  );
  const onKeyDown = ({ key }: KeyboardEvent) => {
    if (key === 'ArrowRight' || key === 'ArrowLeft') setChoice(key === 'ArrowRight');
  };
  return (
    <li ref={item}>
      {isDirectory ? (
        <button
          type="button"
          class="row"
          aria-expanded={isOpen}
          onClick={() => setChoice(!isOpen)}
          onKeyDown={onKeyDown}
        >
          {content}
        </button>
      ) : (
        <a class="row" href={linkWith({ key: name, rev: undefined })} aria-current={isSelected}>
          {content}
        </a>
      )}
      {isDirectory && isOpen && <Level tree={tree} prefix={name} />}
    </li>
  );
}
