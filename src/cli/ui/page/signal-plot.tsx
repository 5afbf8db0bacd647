import { scaleLinear } from 'd3-scale';
import type { ShownIncident } from './api.js';
import { printable } from './text.js';
import { Axis } from './timeline.js';

/**
 * The close-up of one incident in the Health view of `etcdkit ui`: latency and the other symptoms
 * above the signals that changed, on one time axis. Each row reaches from zero to its own peak.
 */
export function SignalPlot({ incident }: { readonly incident: ShownIncident }) {
  const { start, end, rows } = incident.plot;
  const percent = scaleLinear([start, end], [0, 100]).clamp(true);
  const shade = {
    left: `${percent(incident.start)}%`,
    width: `${percent(incident.end) - percent(incident.start)}%`,
  };
  const hasTimes = rows.some(({ points }) => points.length > 0);
  return (
    <table class="signal-plot">
      <thead>
        <tr>
          <th>Signal</th>
          <th class="number">Before</th>
          <th class="number">{incident.isTimed ? 'During' : 'Since the start'}</th>
          {hasTimes && (
            <th class="curve">
              <Axis domain={[start, end]} isTime />
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ label, member, isSymptom, before, during, peak, points }) => (
          <tr key={label} class={isSymptom ? 'symptom' : undefined}>
            <td>
              {label} <small>{printable(member)}</small>
            </td>
            <td class="number">{before || '–'}</td>
            <td class="number">{during}</td>
            {hasTimes && (
              <td class="curve">
                <span class="shade" style={shade} />
                {points.length > 0 && <Curve points={points} />}
                <small>{points.length > 0 ? `peak ${peak}` : 'measured only now'}</small>
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Draws steps, since each value is a mean over its part. A part without a value stays empty. */
function Curve({ points }: { readonly points: readonly (number | null)[] }) {
  const peak = Math.max(...points.map(Number), Number.MIN_VALUE);
  let [area, line] = ['', ''];
  for (const [at, point] of points.entries()) {
    if (point === null) continue;
    const y = (-point / peak).toFixed(3);
    area += `M${at} 0V${y}h1V0z`;
    line += (points[at - 1] ?? null) === null ? `M${at} ${y}h1` : `V${y}h1`;
  }
  return (
    <svg viewBox={`0 -1 ${points.length} 1`} preserveAspectRatio="none" aria-hidden="true">
      <path class="area" d={area} />
      <path class="edge" d={line} />
    </svg>
  );
}
