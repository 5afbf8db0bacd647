import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Point } from './api.js';
import { closeOnEscape } from './focus.js';
import { KeyDetail } from './key-detail.js';
import { KeyTree } from './key-tree.js';
import { Loaded, moveFocus, Notes } from './parts.js';
import type { Query } from './query.js';
import { linkWith, navigate, type ViewProps } from './route.js';
import { countText, fromBytes, printable, shownKey, timeText, toBytes, withZone } from './text.js';
import { refreshAll, useAnswer } from './use-answer.js';

/** The names of the form's fields, which are also the parameters of the URL. */
const FIELDS = ['q', 'regexp', 'past', 'at'];

/**
 * The Keys view of `etcdkit ui`: a search form, the tree of keys or the search results, and the
 * selected key. With the parameter `at`, it shows the keys at an earlier revision or time.
 */
export function KeysView({ overview, query }: ViewProps) {
  const { q, key, open, since } = query;
  // The present needs no times, and goes on.
  const at = query.at?.trim().toLowerCase() === 'now' ? undefined : query.at;
  const point = useAnswer('point', at === undefined ? undefined : { at: withZone(at) }, {
    isPast: true,
  });
  const form = useRef<HTMLFormElement>(null);
  // Reset the form to the URL's parameters whenever they change, as with the browser's Back button.
  useLayoutEffect(() => form.current?.reset(), [q, query.at, query.regexp, query.past]);
  const submit = (event: SubmitEvent & { readonly currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    const typed = new FormData(event.currentTarget);
    const changed = Object.fromEntries(
      FIELDS.map((name) => [name, toBytes(String(typed.get(name) ?? ''))]),
    );
    if (linkWith(changed) === location.hash) refreshAll();
    else navigate({ ...changed, version: undefined });
  };
  const keys = (rev: string | undefined) => (
    <div class="columns">
      <section
        class="card listing"
        aria-label="Keys"
        onKeyDown={(event) => {
          moveFocus(event);
          closeOnEscape(event);
        }}
      >
        {q === undefined ? (
          <KeyTree
            prefix={overview.prefix}
            tree={{
              rev,
              since,
              separator: overview.separator,
              selected: key ?? open ?? '',
              compacted: overview.mayHaveOlder ? 0 : (overview.revisions?.compacted ?? 0),
            }}
          />
        ) : (
          <Matches query={query} rev={rev} />
        )}
      </section>
      <section class="card detail" aria-label="Selected key" onKeyDown={closeOnEscape}>
        {key === undefined ? (
          <p class="empty">Select a key to see its value and its history.</p>
        ) : (
          <KeyDetail
            name={key}
            at={(q && query.version) || rev}
            opened={query.rev}
            routine={query.routine}
            since={since}
            overview={overview}
          />
        )}
      </section>
    </div>
  );
  return (
    <>
      <search class="card">
        <form class="bar" onSubmit={submit} ref={form}>
          <input
            type="search"
            name="q"
            aria-label="Search keys and values"
            placeholder="Search keys and values"
            defaultValue={fromBytes(q ?? '') ?? ''}
          />
          <label class="check">
            <input type="checkbox" name="regexp" value="1" defaultChecked={!!query.regexp} />
            Regular expression
          </label>
          <label class="check">
            <input type="checkbox" name="past" value="1" defaultChecked={!!query.past} />
            In history
          </label>
          <label class="check">
            At
            <input
              type="text"
              name="at"
              placeholder={overview.hasTimes ? 'now, revision or 10m' : 'now or a revision'}
              defaultValue={fromBytes(query.at ?? '') ?? ''}
            />
          </label>
          <button type="submit">Show</button>
        </form>
        {point.data && <PointNote point={point.data} />}
      </search>
      {at === undefined ? (
        keys(undefined)
      ) : (
        <Loaded answer={point}>{({ revision }) => keys(String(revision))}</Loaded>
      )}
    </>
  );
}

function PointNote({ point: { revision, latest, time } }: { readonly point: Point }) {
  const written = timeText(time);
  return (
    <p class="note coverage">
      <strong>
        The keys at revision {revision}
        {written && `, written ${written}`}.
      </strong>
      {latest > revision && (
        <span>
          This is an estimate: any revision up to {latest} may have been current at that time.
        </span>
      )}
      <a href={linkWith({ at: undefined })}>Current keys</a>
    </p>
  );
}

function Matches({ query, rev }: { readonly query: Query; readonly rev: string | undefined }) {
  const { q, regexp, past } = query;
  return (
    <Loaded
      answer={useAnswer(
        'search',
        { q, regexp, past, rev },
        { cost: 'dear', isPast: rev !== undefined },
      )}
      waiting="Searching…"
    >
      {({ matches, hasMore, notes }) => (
        <>
          <div class="bar">
            <h2>
              {hasMore && 'The first '}
              {countText(matches.length, 'result')}
            </h2>
            <a href={linkWith({ q: undefined })}>Back to the tree</a>
          </div>
          <Notes notes={notes} />
          <ul class="rows">
            {matches.map(({ key, revision, lines }) => {
              const version = past && String(revision);
              return (
                <li key={`${revision} ${key}`}>
                  <a
                    class="row"
                    href={linkWith({ key, version, rev: undefined })}
                    aria-current={key === query.key && version === query.version}
                  >
                    <span class="about">
                      <span class="key">{shownKey(key)}</span>
                      {past && <span class="facts">revision {revision}</span>}
                      {lines.map((line) => (
                        <span class="field" key={line}>
                          {printable(line)}
                        </span>
                      ))}
                    </span>
                  </a>
                </li>
              );
            })}
          </ul>
        </>
      )}
    </Loaded>
  );
}
