import type { Change } from './api.js';
import { Diff } from './diff.js';
import { Loaded, Notes, TakeBackCommand } from './parts.js';
import type { Query } from './query.js';
import { printable, shownKey, spanText, timeText } from './text.js';
import { useAnswer } from './use-answer.js';

/*
 * The components of `etcdkit ui` that show one change of a key: a summary for lists, and the
 * details with the diff. The Changes view and the history of a key both use them.
 */

const SHOWN_FIELDS = 2;

function Who({ change: { user, manager } }: { readonly change: Change }) {
  return (
    <>
      {user && <span>by {printable(user)}</span>}
      {manager && <span>field manager {printable(manager)}</span>}
    </>
  );
}

function Fields({ change: { fields, moreFields } }: { readonly change: Change }) {
  const more = Math.max(0, fields.length - SHOWN_FIELDS) + moreFields;
  return (
    <>
      {fields.slice(0, SHOWN_FIELDS).map(({ path, before, after }, at) => (
        <span class="field" key={path}>
          {path && `${printable(path)}: `}
          {before !== undefined && <del>{printable(before)}</del>}
          {before !== undefined && after !== undefined && ' → '}
          {after !== undefined && <ins>{printable(after)}</ins>}
          {more > 0 && at === SHOWN_FIELDS - 1 && ` and ${more} more`}
        </span>
      ))}
    </>
  );
}

interface SummaryProps {
  readonly change: Change;
  readonly showsKey?: boolean;
  readonly showsFields?: boolean;
}

/** What a change did, when, and by whom. */
export function ChangeSummary({ change, showsKey, showsFields }: SummaryProps) {
  const time = timeText(change.time);
  return (
    <span class="summary">
      <span class={`badge ${change.action}`}>{change.action}</span>
      <span class="about">
        {showsKey && <span class="key">{shownKey(change.key)}</span>}
        <span class="facts">
          {time && <span>{time}</span>}
          {change.gap ? (
            <strong>net difference across {spanText(change.gap)}</strong>
          ) : (
            <span>revision {change.revision}</span>
          )}
          <Who change={change} />
        </span>
        {showsFields && <Fields change={change} />}
        {change.facts.map((fact) => (
          <span class="field" key={fact}>
            {fact}
          </span>
        ))}
      </span>
    </span>
  );
}

interface BodyProps {
  /** The key and the revision of the change. */
  readonly query: Query;
  readonly showsSummary?: boolean;
}

/** The command that takes a change back, and its difference. */
export function ChangeBody({ query, showsSummary }: BodyProps) {
  return (
    <Loaded answer={useAnswer('change', query, { cost: 'paced' })}>
      {({ change, diff, notes, takeBack }) => (
        <>
          {showsSummary && <ChangeSummary change={change} />}
          <TakeBackCommand takeBack={takeBack} />
          {diff.length > 0 && <Diff lines={diff} />}
          <Notes notes={notes} />
        </>
      )}
    </Loaded>
  );
}
