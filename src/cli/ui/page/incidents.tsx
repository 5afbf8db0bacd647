import type { Health, ShownIncident } from './api.js';
import { ChangeSummary } from './change.js';
import { FindingItem } from './finding.js';
import { Loaded } from './parts.js';
import { linkTo, linkWith, type ViewProps } from './route.js';
import { SignalPlot } from './signal-plot.js';
import { SlowChart } from './slow-chart.js';
import { clockText, numberText, printable } from './text.js';
import { useAnswer } from './use-answer.js';

/* The part of the Health view of `etcdkit ui` with the incidents. The chosen one is in the URL. */

/** The change that set an incident off may have come a little before it. */
const LEAD_MILLIS = 60_000;
const SHOWN_CHANGES = 10;
const STATES: Readonly<Record<ShownIncident['state'], string>> = {
  ongoing: 'ongoing',
  over: 'over',
  unknown: 'not known to be over',
};

export function Incidents({ health, overview, query }: ViewProps & { readonly health: Health }) {
  const { incidents = [], slowRequests } = health;
  const chosen = incidents.find(({ start }) => String(start) === query.incident) ?? incidents[0];
  return (
    <>
      {slowRequests && (
        <section class="card" aria-labelledby="slow-requests">
          <div class="bar">
            <h2 id="slow-requests">Slow requests</h2>
          </div>
          <SlowChart chart={slowRequests} incidents={incidents} chosen={chosen} />
        </section>
      )}
      {chosen && chosen.plot.rows.length > 0 && (
        <section class="card" aria-labelledby="signals">
          <div class="bar">
            <h2 id="signals">
              What changed in incident {incidents.indexOf(chosen) + 1}: {printable(chosen.title)}
            </h2>
          </div>
          <SignalPlot incident={chosen} />
        </section>
      )}
      {chosen && (
        <div class="columns">
          <section class="card" aria-labelledby="incidents">
            <div class="bar">
              <h2 id="incidents">Incidents, the worst first</h2>
            </div>
            <ol class="incidents">
              {incidents.map((incident) => (
                <li key={incident.start}>
                  <a
                    class="incident"
                    href={linkWith({ incident: String(incident.start) })}
                    aria-current={incident === chosen}
                  >
                    {incident.causes.map(({ title }) => (
                      <strong key={title}>{printable(title)}</strong>
                    ))}
                    <span class="facts">
                      <span>{periodText(incident)}</span>
                      <span>{STATES[incident.state]}</span>
                    </span>
                  </a>
                </li>
              ))}
            </ol>
          </section>
          <section class="card" aria-labelledby="evidence">
            <div class="bar">
              <h2 id="evidence">{periodText(chosen)}</h2>
            </div>
            {chosen.causes.map((cause) => (
              <FindingItem key={cause.title} finding={cause} />
            ))}
            <ul class="effects">
              {chosen.effects.map((text) => (
                <li key={text}>{printable(text)}</li>
              ))}
            </ul>
            <Requests incident={chosen} />
            {chosen.isTimed && <h3>Changes of that period</h3>}
            {overview.kind === 'logs' ? (
              <p class="note">
                Server logs and metrics do not record changes to keys. Add --endpoints or --from to
                see them.
              </p>
            ) : (
              chosen.isTimed && <ChangesDuring incident={chosen} prefix={overview.prefix} />
            )}
          </section>
        </div>
      )}
    </>
  );
}

function periodText({ start, end, isTimed }: ShownIncident): string {
  return isTimed
    ? `${clockText(start)} to ${clockText(end, start)}`
    : `At some time since ${clockText(start)}`;
}

function Requests({ incident: { requests } }: { readonly incident: ShownIncident }) {
  if (requests.length === 0) return null;
  return (
    <table>
      <thead>
        <tr>
          <th>Slow requests with logged keys</th>
          <th class="number">Count</th>
          <th class="number">Total</th>
          <th class="number">Longest</th>
        </tr>
      </thead>
      <tbody>
        {requests.map(({ description, isLarge, count, total, longest }, at) => (
          <tr key={at}>
            <td>
              {printable(description)} {isLarge && <span class="badge deleted">expensive</span>}
            </td>
            <td class="number">{numberText(count)}</td>
            <td class="number">{total}</td>
            <td class="number">{longest}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function ChangesDuring({
  incident,
  prefix,
}: {
  readonly incident: ShownIncident;
  readonly prefix: string;
}) {
  const last = useAnswer(
    'point',
    { until: new Date(incident.end).toISOString() },
    { isPast: true },
  );
  const period = last.data && {
    from: new Date(incident.start - LEAD_MILLIS).toISOString(),
    to: String(last.data.latest),
  };
  const list = useAnswer('changes', period && { prefix, ...period }, { isPast: true });
  // That a source has no times, or no longer has that period, is no fault.
  if (last.failure)
    return <p class="note">They are not known: {printable(last.failure.message)}.</p>;
  return (
    <Loaded answer={list} waiting="Reading the history…">
      {({ changes }) =>
        changes.length === 0 ? (
          <p class="empty">No changes.</p>
        ) : (
          <>
            <ul class="rows">
              {changes.slice(0, SHOWN_CHANGES).map((change) => (
                <li key={`${change.revision} ${change.key}`}>
                  <a
                    class="row"
                    href={linkTo('changes', {
                      ...period,
                      key: change.key,
                      rev: String(change.revision),
                    })}
                  >
                    <ChangeSummary change={change} showsKey showsFields />
                  </a>
                </li>
              ))}
            </ul>
            <a href={linkTo('changes', period)}>All changes, from a minute before it began</a>
          </>
        )
      }
    </Loaded>
  );
}
