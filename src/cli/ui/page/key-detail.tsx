import type { Overview } from './api.js';
import { ChangeBody, ChangeSummary } from './change.js';
import { LongText } from './long-text.js';
import { CloseLink, Loaded, moveFocus, Notes } from './parts.js';
import { linkWith } from './route.js';
import { bytesText, countText, shownKey, spanText } from './text.js';
import { useAnswer } from './use-answer.js';

interface KeyDetailProps {
  readonly name: string;
  /** The revision of the value. Undefined for the current one. */
  readonly at: string | undefined;
  /** The revision of the change whose difference is shown. */
  readonly opened: string | undefined;
  /** Any text if the value of a Kubernetes object is to be shown with its `managedFields`. */
  readonly routine: string | undefined;
  /** The revision from which the history is read. Undefined leaves that to the server. */
  readonly since: string | undefined;
  readonly overview: Overview;
}

/**
 * The right half of the Keys view of `etcdkit ui`: the value and the history of the selected key.
 */
export function KeyDetail({ name: key, at, opened, routine, since, overview }: KeyDetailProps) {
  const state = useAnswer('value', { key, rev: at, routine }, { isPast: at !== undefined });
  const version = `${overview.timesVersion > 0} ${state.data?.value?.modRevision}`;
  const isAnswered = state.data ?? state.failure;
  // The revision of a current value tells when the history has grown. A key without one may have
  // been put and deleted again between two polls.
  const isPast = at === undefined && state.data?.value !== undefined;
  const history = useAnswer('history', isAnswered && { key, from: since }, {
    cost: isPast ? 'cheap' : 'paced',
    isPast,
    version,
  });
  // If the key is deleted, the entry of its deletion in the history starts expanded, because its
  // diff shows the last value.
  const deletion = history.data?.changes.find(({ revision }) => revision <= Number(at ?? Infinity));
  const isGone = state.data && !state.data.value && deletion?.action === 'deleted';
  const open = opened ?? (isGone ? String(deletion.revision) : undefined);
  return (
    <>
      <div class="bar">
        <h2 class="key">{shownKey(key)}</h2>
        <CloseLink />
      </div>
      <Loaded answer={state}>
        {({ value }) =>
          value === undefined ? (
            <p class="note">The key does not exist {at ? `at revision ${at}` : 'now'}.</p>
          ) : (
            <>
              <p class="facts">
                <span>{bytesText(value.bytes)}</span>
                {value.version > 0 && <span>version {value.version}</span>}
                {value.version > 0 && <span>created in revision {value.createRevision}</span>}
                <span>written in revision {value.modRevision}</span>
                {value.lease && <span>lease {value.lease}</span>}
                {value.hasBookkeeping && (
                  <a href={linkWith({ routine: routine ? undefined : '1' })}>
                    {routine ? 'Hide' : 'Show'} managedFields
                  </a>
                )}
              </p>
              {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must scroll it */}
              <pre class="code value" tabIndex={0}>
                <LongText text={value.text} />
              </pre>
              <Notes notes={value.notes} />
            </>
          )
        }
      </Loaded>
      <h3>History</h3>
      <Loaded answer={history}>
        {({ changes, more, compacted, gaps, since: first }) => (
          <>
            <ol class="rows" onKeyDown={moveFocus}>
              {changes.map((change) => {
                const rev = String(change.revision);
                const isOpen = rev === open;
                return (
                  <li key={rev}>
                    <a
                      class="row"
                      href={linkWith({ rev: isOpen ? '0' : rev })}
                      aria-expanded={isOpen}
                    >
                      <ChangeSummary change={change} showsFields />
                    </a>
                    {isOpen && (
                      <div class="opened">
                        <ChangeBody query={{ key, rev, routine }} />
                      </div>
                    )}
                  </li>
                );
              })}
            </ol>
            <p class="note coverage">
              {changes.length + gaps.length === 0 && (
                <span>No changes{first && ` since revision ${first}`}.</span>
              )}
              {gaps.map((gap) => (
                <span key={gap.from}>
                  Gap at {spanText(gap)}
                  {gap.hasDeletion && ', in which the key was deleted'}.
                </span>
              ))}
              {first && (
                <a href={linkWith({ since: '1' })}>Search the history before revision {first}</a>
              )}
              {more > 0 && (
                <span>etcdkit history also shows {countText(more, 'older change')}.</span>
              )}
              {!first && compacted > 0 && (
                <span>Changes up to revision {compacted} are compacted.</span>
              )}
            </p>
          </>
        )}
      </Loaded>
    </>
  );
}
