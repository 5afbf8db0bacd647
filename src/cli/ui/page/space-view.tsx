import { hierarchy, treemap } from 'd3-hierarchy';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Space, Usage } from './api.js';
import { Crumbs, Loaded, Notes } from './parts.js';
import { linkTo, linkWith, type ViewProps } from './route.js';
import { bytesText, countText, numberText, shownKey } from './text.js';
import { useAnswer } from './use-answer.js';

const HEIGHT = 420;
/** The height in pixels of the title bar of a treemap tile that has other tiles inside it. */
const TITLE = 24;
/** The number of colours in page.css. */
const COLOURS = 8;

const sizeOf = ({ live, history = 0 }: Usage): number => live + history;

function linkOf({ name, isDirectory, isRest }: Usage): string {
  if (isDirectory && !isRest) return linkWith({ prefix: name });
  return linkTo('keys', isDirectory ? { open: name } : { key: name });
}

function nameOf({ name, isRest }: Usage, parent: string): string {
  return isRest ? 'other keys' : shownKey(name.slice(parent.length) || name);
}

/**
 * The Space view of `etcdkit ui`: which prefixes take up the database, as a treemap and a table.
 */
export function SpaceView({ overview, query }: ViewProps) {
  const { prefix = overview.prefix, history } = query;
  const answer = useAnswer('space', { prefix, history }, { cost: 'kept' });
  const isCluster = overview.kind === 'cluster';
  return (
    <section class="card" aria-label="Space">
      <div class="bar">
        <Crumbs overview={overview} prefix={prefix} linkOf={(prefix) => linkWith({ prefix })} />
        {isCluster && (
          <a href={linkWith({ history: history ? undefined : '1' })}>
            {history ? 'Only current values' : 'Add the history (fetches a snapshot)'}
          </a>
        )}
        <a href={linkTo('keys', { open: prefix })}>Browse these keys</a>
      </div>
      <Loaded answer={answer} waiting="Calculating…">
        {(space) => (
          <>
            <Figures space={space} />
            <Notes notes={space.notes} />
            {space.hasFailed && (
              <button type="button" onClick={answer.refresh}>
                Try again
              </button>
            )}
            {space.entries.length === 0 ? (
              <p class="empty">No keys.</p>
            ) : (
              <>
                <Treemap entries={space.entries} prefix={prefix} />
                <UsageTable entries={space.entries} prefix={prefix} />
              </>
            )}
          </>
        )}
      </Loaded>
    </section>
  );
}

function Figures({ space: { entries, file, revision } }: { readonly space: Space }) {
  const total = (of: (usage: Usage) => number) => entries.reduce((sum, each) => sum + of(each), 0);
  const isEstimate = entries.some((each) => each.isEstimate);
  const freed = (left: number) => bytesText(Math.max(0, (file?.bytes ?? 0) - left), true);
  const figures = [
    [`Keys at revision ${revision}`, numberText(total(({ keys }) => keys))],
    [
      'Current values',
      bytesText(
        total(({ live }) => live),
        isEstimate,
      ),
    ],
    ...(file === undefined
      ? []
      : [
          ['History (hatched)', bytesText(total(({ history = 0 }) => history))],
          ['Database file', bytesText(file.bytes)],
          ['A defrag frees', freed(file.usedBytes)],
          ['Compaction and defrag free', freed(file.compactedBytes)],
        ]),
  ];
  return (
    <dl class="figures">
      {figures.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

interface UsageProps {
  readonly entries: readonly Usage[];
  readonly prefix: string;
}

/**
 * Draws the entries as tiles whose areas match their sizes. The tiles are hidden from the keyboard
 * and from screen readers, because the table below has the same links and figures.
 */
function Treemap({ entries, prefix }: UsageProps) {
  const frame = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const measure = () => setWidth(frame.current?.clientWidth ?? 0);
    measure();
    addEventListener('resize', measure);
    return () => removeEventListener('resize', measure);
  }, []);
  const top = { name: prefix, isDirectory: true, keys: 0, live: 0, history: 0, isEstimate: false };
  const root = hierarchy<Usage>({ ...top, children: entries }).sum((usage) =>
    usage.children ? 0 : sizeOf(usage),
  );
  const tiles = treemap<Usage>()
    .size([width, HEIGHT])
    .paddingInner(2)
    .paddingOuter(({ depth }) => (depth === 0 ? 0 : 3))
    .paddingTop(({ depth }) => (depth === 0 ? 0 : TITLE))
    .round(true)(root)
    .descendants()
    .slice(1);
  return (
    <div class="treemap" ref={frame} style={{ height: `${HEIGHT}px` }} aria-hidden="true">
      {tiles.map(({ data, parent, children, x0, x1, y0, y1 }, at) => {
        const size = bytesText(sizeOf(data), data.isEstimate);
        const hasRoom = x1 - x0 > 44 && y1 - y0 > 20;
        return (
          <a
            key={`${data.isRest} ${data.name}`}
            class={`tile ${children ? 'group' : `colour-${at % COLOURS}`}`}
            href={linkOf(data)}
            tabIndex={-1}
            title={`${shownKey(data.name)}: ${size}, ${countText(data.keys, 'key')}`}
            style={{
              left: `${x0}px`,
              top: `${y0}px`,
              width: `${x1 - x0}px`,
              height: `${y1 - y0}px`,
            }}
          >
            {!children && (
              <i
                class="history"
                style={{ height: `${(100 * (data.history ?? 0)) / sizeOf(data)}%` }}
              />
            )}
            {hasRoom && <span class="key">{nameOf(data, parent?.data.name ?? '')}</span>}
            {hasRoom && (children || y1 - y0 > 42) && <span>{size}</span>}
          </a>
        );
      })}
    </div>
  );
}

function UsageTable({ entries, prefix }: UsageProps) {
  const hasHistory = entries.some(({ history }) => history !== undefined);
  const row = (usage: Usage, parent: string) => (
    <tr key={`${usage.isRest} ${usage.name}`}>
      <td class={parent === prefix ? undefined : 'nested'}>
        <a class="key" href={linkOf(usage)}>
          {nameOf(usage, parent)}
        </a>
      </td>
      <td class="number">{numberText(usage.keys)}</td>
      <td class="number">{bytesText(usage.live, usage.isEstimate)}</td>
      {hasHistory && <td class="number">{bytesText(usage.history ?? 0)}</td>}
    </tr>
  );
  return (
    <table>
      <thead>
        <tr>
          <th>Prefix or key</th>
          <th class="number">Keys</th>
          <th class="number">Current values</th>
          {hasHistory && <th class="number">History</th>}
        </tr>
      </thead>
      <tbody>
        {entries.flatMap((usage) => [
          row(usage, prefix),
          ...(usage.children ?? []).map((child) => row(child, usage.name)),
        ])}
      </tbody>
    </table>
  );
}
