import { useEffect, useRef, useState } from 'preact/hooks';
import type { DeletedKeys, LevelEntry, Level as LevelPage } from './api.js';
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
  readonly separator: string;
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
      <Pages tree={tree} prefix={prefix} deleted={data} />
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

interface PagesProps extends LevelProps {
  readonly deleted: DeletedKeys | undefined;
}

/** A page of a level, which has the names from `from` on. */
interface Start {
  readonly from: string;
  /** Whether its first row takes the focus, from the button that has opened it. */
  readonly takesFocus?: boolean;
}

/**
 * Shows the first page of a level, those that "More keys" has added, and one that begins at the
 * selected key if no other has it.
 */
function Pages(props: PagesProps) {
  const { tree, prefix } = props;
  const { rev } = tree;
  const [starts, setStarts] = useState<readonly Start[]>([]);
  const onOpen = (start: Start): void =>
    setStarts((old) =>
      [...old.filter(({ from }) => from !== start.from), start].sort((a, b) =>
        a.from < b.from ? -1 : 1,
      ),
    );
  // The further pages belong to the revision of the first, so a renewal would read them all again.
  const cost = starts.length > 0 ? 'dear' : 'paced';
  return (
    <Loaded answer={useAnswer('level', { prefix, rev }, { cost, isPast: rev !== undefined })}>
      {(first) => (
        <>
          <Entries {...props} page={first} from="" to={starts[0]?.from} onOpen={onOpen} />
          {starts.map((start, at) => (
            <FurtherPage
              key={start.from}
              {...props}
              {...start}
              rev={String(first.revision)}
              to={starts[at + 1]?.from}
              onOpen={onOpen}
            />
          ))}
        </>
      )}
    </Loaded>
  );
}

interface PageProps extends PagesProps, Start {
  /** Where the next page that is shown begins. */
  readonly to: string | undefined;
  readonly onOpen: (start: Start) => void;
}

function FurtherPage({ rev, ...props }: PageProps & { readonly rev: string }) {
  const { prefix, from } = props;
  return (
    <Loaded answer={useAnswer('level', { prefix, rev, from }, { isPast: true })}>
      {(page) => <Entries {...props} page={page} />}
    </Loaded>
  );
}

/** Returns the name of the row of a level that is the selected key, or leads to it. */
function selectedName({ selected, separator }: Tree, prefix: string): string | undefined {
  if (!selected.startsWith(prefix)) return undefined;
  // As in `ls`, a separator at the very beginning makes no directory.
  const last = prefix.lastIndexOf(separator);
  const start = last < 0 ? 0 : last + separator.length;
  const skipped = selected.startsWith(separator, start) ? separator.length : 0;
  const end = selected.indexOf(separator, start + skipped);
  return end < 0 ? selected : selected.slice(0, end + separator.length);
}

/** Shows the rows of one page, and a button for those between it and the next page. */
function Entries(props: PageProps & { readonly page: LevelPage }) {
  const { tree, prefix, deleted, page, from, to, takesFocus, onOpen } = props;
  const isBeforeNextPage = (name: string): boolean => to === undefined || name < to;
  const next = page.next !== undefined && isBeforeNextPage(page.next) ? page.next : undefined;
  const wanted = selectedName(tree, prefix);
  useEffect(() => {
    if (next !== undefined && wanted !== undefined && wanted >= next && isBeforeNextPage(wanted))
      onOpen({ from: wanted });
  }, [wanted, next]);
  const list = useRef<HTMLUListElement>(null);
  useEffect(() => {
    if (!takesFocus) return;
    list.current?.querySelector<HTMLElement>('.row')?.focus();
    // It must not take the focus again when the page is read anew.
    onOpen({ from });
  }, [takesFocus]);
  const merged = new Map<string, Entry>(page.entries.map((live) => [live.name, { ...live, live }]));
  for (const { name, isDirectory, keys } of deleted?.entries ?? []) {
    if (name < from || (next !== undefined && name >= next)) continue;
    merged.set(name, { isDirectory, ...merged.get(name), name, deleted: keys });
  }
  const sorted = [...merged.values()]
    .filter(({ name }) => isBeforeNextPage(name))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const isAlone = sorted.filter(({ isDirectory }) => isDirectory).length === 1;
  return (
    <>
      {sorted.length === 0 && !from && to === undefined && <p class="empty">No keys.</p>}
      <ul class="rows" ref={list}>
        {sorted.map((entry) => (
          <Row key={entry.name} {...{ tree, prefix, entry }} isAlone={isAlone && !from} />
        ))}
      </ul>
      {next !== undefined && (
        <button
          type="button"
          class="row more"
          onClick={() => onOpen({ from: next, takesFocus: true })}
        >
          More keys
        </button>
      )}
    </>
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
