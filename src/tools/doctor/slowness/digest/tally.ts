/** Adds up what a member has logged. Tallies have a bounded size, and two can be merged into one. */

import { sharedPrefixLength } from '../../../../base/key-coverage.js';
import { detached } from '../../server-log/record.js';
import type { Durations, Measure, RequestShape, Tally } from '../../slowness-facts.js';

/** Further shapes are counted under what their keys have in common with one of these. */
const MAX_SHAPES = 8;
const MAX_CLIENTS = 3;

export type ShapeKey = Pick<RequestShape, 'operation' | 'prefix' | 'isPaginated' | 'isHeavy'>;

function noDurations(): Durations {
  return { count: 0, total: 0, min: 0, max: 0 };
}

export function emptyTally(time: number): Tally {
  return { start: time, end: time, slowMillis: 0, measures: {}, shapes: [] };
}

export function measureOf({ measures }: Tally, measure: Measure): Durations {
  return measures[measure] ?? noDurations();
}

export function addDuration(durations: Durations, millis: number): void {
  if (durations.count === 0 || millis < durations.min) durations.min = millis;
  if (millis > durations.max) durations.max = millis;
  durations.count++;
  durations.total += millis;
}

export function addMeasure({ measures }: Tally, measure: Measure, millis: number): void {
  measures[measure] ??= noDurations();
  addDuration(measures[measure], millis);
}

/** Returns the number of slow requests. One request leaves up to three lines, but counts once. */
export function requestsIn(tally: Tally): number {
  const count = (measure: Measure): number => measureOf(tally, measure).count;
  return Math.max(count('read') + Math.max(count('write'), count('apply')), count('call'));
}

export function longestRequestIn(tally: Tally): number {
  const measures = ['read', 'write', 'apply', 'call'] as const;
  return Math.max(...measures.map((measure) => measureOf(tally, measure).max));
}

/** Finds or adds a shape. Victims cannot crowd out heavy requests, which are a kind of their own. */
export function shapeIn({ shapes }: Tally, key: ShapeKey): RequestShape {
  for (const shape of shapes)
    if (isSameKind(shape, key) && shape.prefix === key.prefix) return shape;
  const related = shapes.length < MAX_SHAPES ? [] : shapes.filter((each) => isSameKind(each, key));
  if (related.length > 1) return widen(shapes, related, key.prefix ?? '');
  const shape: RequestShape = {
    operation: key.operation,
    prefix: key.prefix && detached(key.prefix),
    isPaginated: key.isPaginated,
    isHeavy: key.isHeavy,
    durations: noDurations(),
    waitMillis: 0,
    storeMillis: 0,
    bytes: 0,
    maxKeys: 0,
    rangeKeys: 0,
    first: Number.MAX_SAFE_INTEGER,
    last: 0,
    clients: [],
  };
  shapes.push(shape);
  return shape;
}

function isSameKind(a: ShapeKey, b: ShapeKey): boolean {
  return a.operation === b.operation && a.isHeavy === b.isHeavy && a.isPaginated === b.isPaginated;
}

/** Returns a related shape that covers a prefix. If none does, the cheapest is made to. */
function widen(shapes: RequestShape[], related: RequestShape[], prefix: string): RequestShape {
  const covering = related.find((shape) => prefix.startsWith(shape.prefix ?? ''));
  if (covering !== undefined) return covering;
  const cheapest = related.reduce((a, b) => (b.durations.total < a.durations.total ? b : a));
  const widened = { ...cheapest, prefix: commonDirectory(cheapest.prefix ?? '', prefix) };
  shapes[shapes.indexOf(cheapest)] = widened;
  return widened;
}

/** Returns what two keys have in common, up to a slash. */
export function commonDirectory(a: string, b: string): string {
  const length = sharedPrefixLength(a, b);
  return a.slice(0, a.slice(0, length).lastIndexOf('/') + 1);
}

export function addClient({ clients }: RequestShape, address: string | undefined): void {
  if (address && clients.length < MAX_CLIENTS && !clients.includes(address)) {
    clients.push(detached(address));
  }
}

/** Returns the sum of some tallies. */
export function merged(tallies: readonly Tally[]): Tally {
  const sum = emptyTally(tallies[0]?.end ?? 0);
  for (const tally of tallies) {
    sum.start = Math.min(sum.start, tally.start);
    sum.end = Math.max(sum.end, tally.end);
    sum.slowMillis += tally.slowMillis;
    for (const measure of Object.keys(tally.measures) as Measure[]) {
      sum.measures[measure] ??= noDurations();
      addDurations(sum.measures[measure], measureOf(tally, measure));
    }
  }
  // The costliest come first, so that they keep their exact prefixes.
  for (const shape of byCost(tallies.flatMap(({ shapes }) => shapes))) {
    addShape(shapeIn(sum, shape), shape);
  }
  return sum;
}

export function byCost(shapes: readonly RequestShape[]): RequestShape[] {
  return shapes.toSorted((a, b) => b.durations.total - a.durations.total);
}

function addShape(sum: RequestShape, shape: RequestShape): void {
  addDurations(sum.durations, shape.durations);
  sum.waitMillis += shape.waitMillis;
  sum.storeMillis += shape.storeMillis;
  sum.bytes += shape.bytes;
  sum.maxKeys = Math.max(sum.maxKeys, shape.maxKeys);
  sum.rangeKeys = Math.max(sum.rangeKeys, shape.rangeKeys);
  sum.first = Math.min(sum.first, shape.first);
  sum.last = Math.max(sum.last, shape.last);
  for (const client of shape.clients) addClient(sum, client);
}

function addDurations(sum: Durations, more: Durations): void {
  sum.min = sum.count === 0 ? more.min : Math.min(sum.min, more.min);
  sum.max = Math.max(sum.max, more.max);
  sum.count += more.count;
  sum.total += more.total;
}
