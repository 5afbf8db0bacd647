import { counted } from '../../../base/counted.js';
import { durationText, SECOND } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isReadOnce } from '../../../base/platform/files/places.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { shownText } from '../../../base/shown-key.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { unlessRefused } from '../../../client/errors.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { DEFAULT_REGISTRY_PREFIX } from '../../decoding/object-key.js';
import { hasLog, sourceAt } from '../../sources/abilities.js';
import { lossesIn, spanText } from '../../sources/gaps.js';
import { ALL_KEYS, type KeySource } from '../../sources/source.js';
import { isExact } from '../../sources/time/chronology.js';
import { readChronology } from '../../sources/time/read-chronology.js';

/*
 * A joined history takes each state from the best place that has it, which may be last night's
 * backup. This file says which place that was and how old the state is, for the first line of a plan.
 */

export interface SourceStates {
  readonly source: KeySource;
  /** The revisions whose keys are written. */
  readonly states: readonly number[];
  /** Default: Kubernetes' own. An age is not worth the search for another one. */
  readonly registryPrefix?: string | undefined;
}

interface OriginRequest extends SourceStates {
  readonly decoding: DecodeOptions;
  readonly nowMillis: number;
}

/** Returns a sentence such as `From the backup NAME in STORE, made 11 hours ago, at revision 5.` */
export async function originText(request: OriginRequest): Promise<string | undefined> {
  const { source, states } = request;
  if (states.length === 0) return undefined;
  const from = states.reduce((least, one) => Math.min(least, one));
  const to = states.reduce((most, one) => Math.max(most, one));
  const [oldest, newest] = [await sourceAt(source, from), await sourceAt(source, to)];
  const further = newest === oldest ? '' : `, and from ${await placeText(newest, to, request)}`;
  return `From ${await placeText(oldest, from, request)}${further}, at ${spanText({ from, to })}.`;
}

async function placeText(
  place: KeySource,
  revision: number,
  { decoding, nowMillis, registryPrefix = DEFAULT_REGISTRY_PREFIX }: OriginRequest,
): Promise<string> {
  const name = shownText(withoutUrlSecrets(place.name));
  const ago = (millis: number): string => agoText(millis, nowMillis);
  const { current } = await place.revisions();
  if (place.kind === 'cluster') {
    if (revision >= current) return `the present keys of ${name}`;
    // A state is as old as the change that has ended it.
    const times = { decoding, registryPrefix, revisions: { from: revision + 1, to: revision + 1 } };
    const end = (await unlessRefused(readChronology(place, times)))?.boundsOf(revision + 1);
    const age =
      end?.notBefore && end.notAfter && !end.isDoubtful
        ? `${isExact(end) ? '' : 'at most '}${ago(end.notBefore)}`
        : `${counted(current - revision, 'revision')} ago`;
    return `the history of ${name}, ${age}`;
  }
  if (hasLog(place)) {
    const isInDatabase = revision >= ((await place.database?.revisions())?.compacted ?? Infinity);
    const age =
      revision < current
        ? `${counted(current - revision, 'revision')} before its end`
        : 'at its end';
    return `the ${isInDatabase ? 'database' : 'WAL'} of ${name}, ${age}`;
  }
  if (place.backup === undefined) return fileText(place.name, nowMillis);
  const { backup } = place;
  const { untilMillis } = backup;
  const store = name.includes(backup.name) ? name : `${backup.name} in ${name}`;
  const full = `the backup ${store}, made ${backup.mayBeOlder ? 'at least ' : ''}${ago(backup.startMillis)}`;
  if (revision <= backup.revision) return full;
  const endMillis =
    untilMillis && (revision < current ? await storedTime(place, revision + 1) : untilMillis);
  return `${full}, with the changes that were stored after it${endMillis ? ` until ${ago(endMillis)}` : ''}`;
}

/** Returns when a revision was made, as its file of changes has it. */
async function storedTime(place: KeySource, revision: number): Promise<number | undefined> {
  for await (const [change] of place.changes({ range: ALL_KEYS, from: revision, to: revision }))
    if (change) return change.time?.notAfter;
  return undefined;
}

/** A file does not record when its keys were read, so this gives the time that the file system has. */
export async function fileText(path: string, nowMillis: number): Promise<string> {
  const name = shownText(withoutUrlSecrets(path));
  const isFile = (await nodeFs.stat(path))?.isDirectory === false && !(await isReadOnce(path));
  const times = isFile ? await nodeFs.fileTimes?.(path) : undefined;
  return times
    ? `the file ${name}, last modified ${agoText(times.modifiedMillis, nowMillis)}`
    : name;
}

function agoText(millis: number, nowMillis: number): string {
  return `${durationText(Math.max(SECOND, nowMillis - millis))} ago`;
}

/**
 * For states that were chosen as the last ones before a deletion. If a gap follows one of them, its
 * keys may have been changed again before they were deleted.
 */
export async function outdatedStates(
  source: KeySource,
  states: readonly number[],
): Promise<Shortfall | undefined> {
  const starts = new Set(states.map((state) => state + 1));
  const gap = lossesIn(await source.revisions()).find(({ from }) => starts.has(from));
  if (gap === undefined) return undefined;
  const text = `the history has a gap at ${spanText(gap)}, so these values may be outdated, and what was created within it is missing`;
  return { kind: 'lost-changes', text };
}
