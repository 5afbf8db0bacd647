import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Actions } from './actions.js';
import type { Activity, ChangeList, Overview, Span } from './api.js';
import { ChangeBody, ChangeSummary } from './change.js';
import { closeOnEscape } from './focus.js';
import { Check, CloseLink, Crumbs, Loaded, moveFocus, TakeBackCommand } from './parts.js';
import type { Query } from './query.js';
import { linkTo, linkWith, navigate, type ViewProps } from './route.js';
import { fromBytes, numberText, shownKey, spanText, toBytes } from './text.js';
import { Timeline } from './timeline.js';
import { useAnswer } from './use-answer.js';

/*
 * The Changes view of `etcdkit ui`. A timeline of the writes is at the top. Below it are the list
 * of changes, and beside that either the actions or the diff of the selected change. All that the
 * user has chosen is in the parameters of the URL.
 */

/** The periods that the user can choose: the value of the parameter `from`, and its label. */
const WINDOWS = [
  ['', 'Newest changes'],
  ['5m', 'Last 5 minutes'],
  ['15m', 'Last 15 minutes'],
  ['1h', 'Last hour'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['1', 'All history'],
] as const;

/** Up to this many gaps in the history are named. More are only counted. */
const NAMED_GAPS = 3;

/**
 * The change of the URL that clears the selected span (`span`) and returns to the first page of the
 * list (`before`). It is applied whenever the timeline switches to another period.
 */
const NO_SELECTION: Query = { span: undefined, before: undefined };

const windowLink = ({ from, to }: Span): string =>
  linkWith({ ...NO_SELECTION, from: String(from), to: String(to) });

export function ChangesView({ overview, query }: ViewProps) {
  const {
    prefix = overview.prefix,
    from = '',
    to,
    axis,
    before,
    routine,
    key,
    rev,
    namespace,
  } = query;
  const [, first, last] = /^(\d+)-(\d+)$/.exec(query.span ?? '') ?? [];
  const selected = first && last ? { from: Number(first), to: Number(last) } : undefined;
  const { timesVersion, revisions } = overview;
  const hasEnded = Number(to) <= (revisions?.current ?? 0);
  const activity = useAnswer(
    'activity',
    { prefix, namespace, from, to, axis, routine },
    { isPast: hasEnded, version: timesVersion },
  );
  const listed = selected ? { from: first, to: last, whole: '1' } : { from, to };
  // New revisions do not affect a selected span, or an older page of the list.
  const isListFixed = hasEnded || selected !== undefined || before !== undefined;
  const list = useAnswer(
    'changes',
    { prefix, namespace, ...listed, before, routine },
    { isPast: isListFixed, version: timesVersion },
  );
  const isOpen = key !== undefined && rev !== undefined;
  // Heartbeats raise the revision all the time, but belong to no action. So the actions are fetched
  // again only when the list has a new first change.
  const actions = useAnswer(
    'actions',
    list.data && !isOpen ? { prefix, namespace, ...listed, before } : undefined,
    { isPast: true, version: `${timesVersion} ${list.data?.changes[0]?.revision}` },
  );
  const prefixLink = (prefix: string) => linkWith({ prefix, before: undefined });
  const isCustom = to !== undefined || WINDOWS.every(([value]) => value !== from);
  return (
    <>
      <section class="card" aria-label="Timeline">
        <div class="bar">
          <Crumbs overview={overview} prefix={prefix} linkOf={prefixLink} />
          <NamespaceFilter chosen={namespace} seen={activity.data?.namespaces ?? []} />
          <Check
            isOn={axis === 'revision'}
            onChange={(isOn) => navigate({ axis: isOn ? 'revision' : undefined })}
          >
            By revision
          </Check>
          <select
            aria-label="Period"
            value={isCustom ? 'custom' : from}
            onChange={({ currentTarget }) =>
              navigate({ ...NO_SELECTION, from: currentTarget.value, to: undefined })
            }
          >
            {isCustom && <option value="custom">Custom period</option>}
            {WINDOWS.map(([value, label]) => (
              <option
                key={value}
                value={value}
                disabled={overview.hasTimes === false && /\D/.test(value)}
              >
                {label}
              </option>
            ))}
          </select>
        </div>
        <Loaded answer={activity} waiting="Reading the history…">
          {(data) => (
            <>
              {data.lanes.length + data.gaps.length === 0 ? (
                <p class="empty">
                  No changes {data.from <= data.to ? `in ${spanText(data)}` : 'in this period'}.
                </p>
              ) : (
                <Timeline
                  activity={data}
                  selected={selected}
                  linkOf={prefixLink}
                  onSelect={(span, replaces) =>
                    navigate({ ...NO_SELECTION, span: span && `${span.from}-${span.to}` }, replaces)
                  }
                />
              )}
              <Coverage activity={data} overview={overview} hasEnd={to !== undefined} />
            </>
          )}
        </Loaded>
      </section>
      <div class="columns">
        <section class="card" aria-labelledby="list-title" onKeyDown={closeOnEscape}>
          <div class="bar">
            <h2 id="list-title">{selected ? `Changes in ${spanText(selected)}` : 'Changes'}</h2>
            <Check
              isOn={routine === '1'}
              onChange={(isOn) => navigate({ routine: isOn ? '1' : undefined, before: undefined })}
            >
              Heartbeats
            </Check>
          </div>
          {selected && (
            <p class="facts folded">
              <a href={windowLink(selected)}>Zoom in</a>
              <a href={linkTo('keys', { open: prefix, at: String(selected.from - 1) })}>
                Keys before
              </a>
              <a href={linkTo('keys', { open: prefix, at: String(selected.to) })}>Keys after</a>
              <a href={linkWith(NO_SELECTION)}>Clear</a>
            </p>
          )}
          {activity.failure && !selected && !activity.data ? undefined : (
            <Loaded answer={list}>{(data) => <List list={data} query={query} />}</Loaded>
          )}
        </section>
        <section
          class={isOpen ? 'card detail' : 'card'}
          aria-label={isOpen ? 'Selected change' : 'Actions'}
          onKeyDown={closeOnEscape}
        >
          {!isOpen ? (
            <>
              <div class="bar">
                <h2>Actions</h2>
              </div>
              {list.data && <Loaded answer={actions}>{(data) => <Actions list={data} />}</Loaded>}
              <p class="note coverage">Select a change to see its diff.</p>
            </>
          ) : (
            <>
              <div class="bar">
                <h2 class="key">{shownKey(key)}</h2>
                <a href={linkTo('keys', { key, at: readableRevision(rev, activity.data) })}>
                  Key and history
                </a>
                <CloseLink />
              </div>
              <ChangeBody query={{ key, rev, routine }} showsSummary />
            </>
          )}
        </section>
      </div>
    </>
  );
}

/**
 * Returns the revision at which to show a key. The state within a gap is unknown, so for a change
 * in a gap, that is the gap's end.
 */
function readableRevision(rev: string, activity: Activity | undefined): string {
  const gap = activity?.gaps.find(({ from, to }) => from <= Number(rev) && Number(rev) <= to);
  return String(gap?.to ?? rev);
}

/**
 * The field that filters by namespace. It appears only if the source has Kubernetes objects. It
 * suggests the namespaces with recent changes, and any other can be typed.
 */
function NamespaceFilter({
  chosen,
  seen,
}: {
  readonly chosen: string | undefined;
  readonly seen: readonly string[];
}) {
  const [known] = useState(new Set<string>());
  for (const name of seen) known.add(name);
  const input = useRef<HTMLInputElement>(null);
  // The field follows the URL, as with the browser's Back button, but keeps what is being typed.
  useLayoutEffect(() => {
    if (input.current) input.current.value = fromBytes(chosen ?? '') ?? '';
  }, [chosen]);
  if (known.size === 0 && chosen === undefined) return null;
  return (
    <label class="check">
      Namespace
      <input
        ref={input}
        type="text"
        list="namespaces"
        size={14}
        placeholder="all"
        onChange={({ currentTarget }) =>
          navigate({ namespace: toBytes(currentTarget.value.trim()), before: undefined })
        }
      />
      <datalist id="namespaces">
        {[...known].sort().map((name) => (
          <option key={name} value={shownKey(name)} />
        ))}
      </datalist>
    </label>
  );
}

interface CoverageProps {
  readonly activity: Activity;
  readonly overview: Overview;
  /** Whether the period ends at a chosen revision, and not at the current one. */
  readonly hasEnd: boolean;
}

/** Says which part of the history is shown, and where its times come from. */
function Coverage({ activity, overview, hasEnd }: CoverageProps) {
  const { from, to, isCut, evidence, isEstimate, gaps, countsStatusesBefore } = activity;
  const { current = to, compacted = 0 } = overview.revisions ?? {};
  const oldest = Math.max(2, compacted + 1);
  const width = Math.max(100, to - from + 1);
  return (
    <p class="note coverage">
      {from <= to && <span>Shows {spanText(activity)}.</span>}
      {isCut && <strong>The period has too many changes to show them all.</strong>}
      {countsStatusesBefore !== undefined && (
        <span>Before revision {countsStatusesBefore}, the bars also count statuses.</span>
      )}
      {activity.restores.map((line) => (
        <strong key={line}>The cluster was {line}.</strong>
      ))}
      {gaps.length > 0 && (
        <strong>
          {gaps.length > NAMED_GAPS
            ? `${gaps.length} gaps`
            : `Gap at ${gaps.map(spanText).join(' and ')}`}{' '}
          (hatched): only the net difference is known.
        </strong>
      )}
      {from > oldest ? (
        <a href={windowLink({ from: Math.max(oldest, from - width), to: isCut ? from : from - 1 })}>
          Earlier ({numberText(from - oldest)} more)
        </a>
      ) : from > 2 && overview.mayHaveOlder ? (
        <a href={windowLink({ from: Math.max(1, from - width), to })}>
          Earlier, from backups and WALs
        </a>
      ) : (
        compacted > 0 && <span>Changes up to revision {compacted} are compacted.</span>
      )}
      {hasEnd && to < current && (
        <a href={windowLink({ from: to + 1, to: Math.min(current, to + width) })}>Later</a>
      )}
      <span>{timesText(evidence, isEstimate)}</span>
    </p>
  );
}

/** Says where the times of the timeline come from. */
function timesText(evidence: Activity['evidence'], isEstimate: boolean): string {
  if (evidence === undefined) return 'Reading the times…';
  if (evidence.length === 0) {
    return 'This source has no timestamps. Backups, members that run etcdkit and Kubernetes’ Leases have some.';
  }
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const sources = [...new Set(evidence)].join(' and ');
  return `Times are ${isEstimate ? 'estimated ' : ''}from ${sources}, in ${zone}.`;
}

/** Says why a list has no changes. */
function emptyListText({ folded, hasGap }: ChangeList): string {
  if (folded.length > 0) return 'Only heartbeats and bookkeeping.';
  return hasGap ? 'No difference, but a gap may hide changes.' : 'No changes.';
}

function List({ list, query }: { readonly list: ChangeList; readonly query: Query }) {
  const { changes, folded, next, takeBack } = list;
  const counts = folded.map(({ name, count }) => `${name} (${numberText(count)})`);
  return (
    <>
      {takeBack && (
        <details>
          <summary>Revert this range</summary>
          <TakeBackCommand takeBack={takeBack} />
        </details>
      )}
      {counts.length > 0 && <p class="facts folded">Folded: {counts.join(', ')}</p>}
      {changes.length === 0 && <p class="empty">{emptyListText(list)}</p>}
      <ol class="rows" onKeyDown={moveFocus}>
        {changes.map((change) => {
          const [key, rev] = [change.key, String(change.revision)];
          const isOpen = key === query.key && rev === query.rev;
          return (
            <li key={`${rev} ${key}`}>
              <a class="row" href={linkWith({ key, rev })} aria-current={isOpen}>
                <ChangeSummary change={change} showsKey showsFields />
              </a>
            </li>
          );
        })}
      </ol>
      <p class="note coverage">
        {query.before && <a href={linkWith({ before: undefined })}>Newest changes</a>}
        {next && <a href={linkWith({ before: next })}>Older changes</a>}
      </p>
    </>
  );
}
