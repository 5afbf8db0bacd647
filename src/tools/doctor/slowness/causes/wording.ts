/** Words for the times, durations and requests of incidents. Times are in the local zone. */

import { nounFor } from '../../../../base/counted.js';
import { humanizeBytes } from '../../../../base/go-format.js';
import { listText } from '../../../../base/list-text.js';
import { durationText } from '../../../../base/period.js';
import { directoryOf, resourceAt } from '../../../decoding/object-key.js';
import { timeText } from '../../../sources/time/moment.js';
import type { Period } from '../../series/runs.js';
import type { Signal } from '../../series/signals.js';
import type { Durations, Operation, RequestShape } from '../../slowness-facts.js';
import { REGISTRY_PREFIXES } from '../digest/request-text.js';
import type { Witness } from './scene.js';

const OPERATIONS: Readonly<Record<Operation, string>> = {
  get: 'read',
  list: 'list',
  count: 'count',
  write: 'write',
  delete: 'range deletion',
  revoke: 'lease revocation',
  authenticate: 'password login',
};

export function rangeText({ min, max }: Durations): string {
  return [...new Set([min, max].map(durationText))].join(' to ');
}

export function dayText(millis: number): string {
  return timeText(millis).slice(0, 10);
}

export function clockText(millis: number): string {
  return timeText(millis).slice(11, 19);
}

/** Returns a time, with its date unless that is the date of `beside`. */
export function momentText(millis: number, beside: number): string {
  return `${dayText(millis) === dayText(beside) ? '' : `${dayText(millis)} `}${clockText(millis)}`;
}

export function namesText(members: readonly { readonly name: string }[]): string {
  const names = members.map(({ name }) => name);
  return listText(names);
}

/** Returns the Kubernetes resource that a prefix selects, and the namespace if it selects one. */
export function resourceOf(prefix = ''): { resource: string; namespace: string } | undefined {
  for (const registry of REGISTRY_PREFIXES) {
    const directory = directoryOf(prefix, registry);
    if (directory === undefined) continue;
    const [namespace = ''] = prefix.slice(registry.length + directory.length + 1).split('/');
    return { resource: resourceAt(directory), namespace };
  }
  return undefined;
}

/** Describes the requests of a shape: `unpaginated lists of all pods`. */
export function shapeText({ operation, prefix, isPaginated, durations }: RequestShape): string {
  const paging = operation === 'list' ? `${isPaginated ? '' : 'un'}paginated ` : '';
  const noun = paging + nounFor(durations.count, OPERATIONS[operation]);
  if (prefix === undefined) return noun;
  if (prefix === '') return `${noun} of keys without a common prefix`;
  const isRange = operation !== 'get' && operation !== 'write';
  const { resource, namespace } = resourceOf(prefix) ?? {};
  if (resource === undefined) return `${noun} ${isRange ? 'of' : 'below'} ${prefix}`;
  if (namespace) return `${noun} of ${resource} in the namespace ${namespace}`;
  return `${noun} of ${isRange ? 'all ' : ''}${resource}`;
}

export function countedShapeText(shape: RequestShape): string {
  return `${shape.durations.count.toLocaleString('en-US')} ${shapeText(shape)}`;
}

/** Completes a sentence about a member's metrics, if they cover another time than the incident. */
export function whenText({ source }: Pick<Witness, 'source'>): string {
  if (source === 'sample') return ' while the doctor watched';
  return source === 'totals' ? ' since it started' : '';
}

export function valueText(value: number, unit: Signal['unit']): string {
  if (unit === 'bytes') return humanizeBytes(Math.round(value));
  if (unit === 'seconds') return value < 0.001 ? '<1 ms' : durationText(1000 * value);
  if (unit === 'share') return `${Math.round(100 * Math.min(value, 1))}%`;
  const digits = value < 1 ? 2 : value < 10 ? 1 : 0;
  return value.toLocaleString('en-US', { maximumFractionDigits: digits });
}

/** Describes the times without scrapes, in which a member may have been down or frozen. */
export function gapsText(gaps: readonly Period[], beside: number): string {
  const { start, end } = gaps.reduce((a, b) => (b.end - b.start > a.end - a.start ? b : a));
  const count = gaps.length === 1 ? 'a gap' : `${gaps.length} gaps, the longest`;
  return `${count} of ${durationText(end - start)} from ${momentText(start, beside)}`;
}
