import type { Health, Member } from './api.js';
import { FindingItem } from './finding.js';
import { Incidents } from './incidents.js';
import { Loaded, Notes, useNow } from './parts.js';
import type { ViewProps } from './route.js';
import { ageText, bytesText, clockText, printable } from './text.js';
import { useAnswer } from './use-answer.js';

/** The Health view of `etcdkit ui`: the findings and incidents of `doctor`, and the members. */
export function HealthView({ overview, query }: ViewProps) {
  // A write changes nothing about a cluster's health. In files, it is the only sign of a change.
  const isPast = overview.kind === 'cluster';
  const answer = useAnswer('health', {}, { cost: 'dear', isPast, version: overview.condition });
  return (
    <Loaded answer={answer} waiting="Examining…">
      {(health) => (
        <>
          <section class="card" aria-labelledby="findings">
            <div class="bar">
              <h2 id="findings">Findings</h2>
              {overview.kind !== 'logs' && <Examined at={answer.askedAt} />}
              {overview.kind !== 'logs' && (
                <button type="button" onClick={answer.refresh}>
                  {answer.isAsking ? 'Examining…' : 'Examine again'}
                </button>
              )}
            </div>
            {health.findings.map((finding) => (
              <FindingItem key={finding.title} finding={finding} />
            ))}
            <div class={health.findings.length === 0 ? 'verdict' : undefined}>
              <Notes notes={health.notes} />
            </div>
          </section>
          {health.checks && (
            <section class="card" aria-labelledby="checks">
              <div class="bar">
                <h2 id="checks">Checks</h2>
              </div>
              <Checks checks={health.checks} />
              {health.hashedAt !== undefined && (
                <p class="note">
                  The hashes are those of {clockText(health.hashedAt)}. “Examine again” compares new
                  ones.
                </p>
              )}
            </section>
          )}
          {health.backups && (
            <section class="card" aria-labelledby="backups">
              <div class="bar">
                <h2 id="backups">Backups</h2>
              </div>
              <Notes notes={health.backups.map((text) => `${text}.`)} />
            </section>
          )}
          <Incidents health={health} overview={overview} query={query} />
          {overview.kind !== 'logs' && (
            <section class="card" aria-labelledby="members">
              <div class="bar">
                <h2 id="members">Members</h2>
              </div>
              <Members health={health} />
            </section>
          )}
        </>
      )}
    </Loaded>
  );
}

function Examined({ at = 0 }: { readonly at: number | undefined }) {
  return <span class="note">examined {ageText(useNow() - at)} ago</span>;
}

const CHECK_BADGES = {
  ok: { label: 'ok', class: 'badge created' },
  failed: { label: 'failed', class: 'badge deleted' },
  'not-checked': { label: 'not checked', class: 'badge changed' },
  'not-applicable': { label: 'does not apply', class: 'badge' },
};

function Checks({ checks }: Required<Pick<Health, 'checks'>>) {
  return (
    <table>
      <thead>
        <tr>
          <th>Check</th>
          <th>Result</th>
          <th>Evidence</th>
        </tr>
      </thead>
      <tbody>
        {checks.map(({ name, state, detail }) => (
          <tr key={name}>
            <td>{name}</td>
            <td>
              <span class={CHECK_BADGES[state].class}>{CHECK_BADGES[state].label}</span>
            </td>
            <td>{printable(detail)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Members({ health: { members } }: { readonly health: Health }) {
  if (members.length === 0) return <p class="empty">The members are not known.</p>;
  const hasStatus = members.some(({ status }) => status !== undefined);
  const figures = ({ status }: Member): string[] =>
    status === undefined
      ? ['', '', '', '']
      : [
          printable(status.version),
          String(status.revision),
          bytesText(status.databaseBytes),
          bytesText(status.usedBytes),
        ];
  return (
    <table>
      <thead>
        <tr>
          <th>Name</th>
          <th>State</th>
          <th>ID</th>
          <th>Addresses</th>
          {hasStatus &&
            ['Version', 'Revision', 'Database', 'In use'].map((name) => (
              <th class="number" key={name}>
                {name}
              </th>
            ))}
        </tr>
      </thead>
      <tbody>
        {members.map((member) => (
          <tr key={member.id}>
            <td>{printable(member.name)}</td>
            <td>
              <span class={`badge ${member.isTroubled ? 'deleted' : 'changed'}`}>
                {member.state}
              </span>
            </td>
            <td class="key">{member.id}</td>
            <td class="key">{printable(member.urls.join(' '))}</td>
            {hasStatus &&
              figures(member).map((text, at) => (
                <td class="number" key={at}>
                  {text}
                </td>
              ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
