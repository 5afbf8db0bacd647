import { isEtcdError } from '../../protocol/proto/errors.js';
import type { Vitals } from '../../tools/doctor/examination/vitals.js';
import { obstaclesOf } from '../../tools/sources/abilities.js';
import { Completeness } from '../../tools/sources/completeness.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import { callFailure, type Session } from '../connection/session.js';
import { listActions } from './actions.js';
import { activity } from './activity.js';
import { Changes } from './changes.js';
import type { Examiner } from './examiner.js';
import { deletedKeys, keyState, level, search } from './keys.js';
import type { Failure, Health, Overview } from './page/api.js';
import type { Routes } from './page-server.js';
import { RevisionsPoll } from './revisions-poll.js';
import { compactedError, type ShownSource } from './shown-source.js';
import { SpaceMeter } from './space.js';
import type { TakeBackCommands } from './take-back.js';

/*
 * Connects each JSON route of the page to the function that answers it. `page/api.ts` has the types
 * of the answers.
 */

/** Remembers how far a long read is, until the page's next request for the overview picks it up. */
export class ReadProgress {
  #fraction: number | undefined;

  readonly update = (done: number, total: number): void => {
    this.#fraction = done < total ? done / total : undefined;
  };

  /** Returns the fraction, if there has been progress since the last call. */
  take(): number | undefined {
    const fraction = this.#fraction;
    this.#fraction = undefined;
    return fraction;
  }
}

interface RouteOptions {
  readonly source: ShownSource;
  readonly opened: Source;
  readonly kind: Overview['kind'];
  /** The warnings and notes that were printed while the source was opened. */
  readonly notices: readonly string[];
  readonly progress: ReadProgress;
  readonly takeBack: TakeBackCommands;
  readonly examiner: Examiner;
  /** Undefined unless the source is a cluster. */
  readonly vitals?: Vitals | undefined;
  readonly failureOf: (error: unknown) => Promise<Failure>;
}

export function routesOf(options: RouteOptions): Routes {
  const { source, opened, progress } = options;
  const changes = new Changes(source, options.takeBack);
  const meter = new SpaceMeter(source, opened, progress.update);
  const poll = new RevisionsPoll(options);
  return {
    overview: async ({ view }) => overviewOf(options, await poll.read(view)),
    activity: (query, signal) => activity(source, changes, query, signal),
    actions: (query, signal) => listActions(source, changes, options.takeBack, query, signal),
    changes: (query, signal) => changes.list(query, signal),
    change: (query, signal) => changes.detail(query, signal),
    history: (query, signal) => changes.ofKey(query, signal),
    point: async ({ at = '', until }, signal) => {
      await source.awaitTimes(signal);
      return until === undefined ? source.point(at) : source.endOfPeriod(until);
    },
    level: (query, signal) => level(source, query, signal),
    deleted: (query, signal) => deletedKeys(source, query, signal),
    search: (query, signal) => search(source, query, signal),
    value: (query) => keyState(source, query),
    space: (query, signal) => meter.space(query, signal),
    health: (_, signal) => options.examiner.health(signal),
  };
}

/** Returns the routes of a page that has only server logs to show. */
export function routesOfLogs(name: string, examine: () => Promise<Health>): Partial<Routes> {
  const overview: Overview = {
    name,
    kind: 'logs',
    prefix: '',
    separator: '/',
    showsSecrets: false,
    history: 0,
    storage: '',
    condition: '',
    revisions: undefined,
    mayHaveOlder: false,
    failure: undefined,
    damage: [],
    missing: [],
    notices: [],
    progress: undefined,
    timesVersion: 0,
  };
  return { overview: async () => overview, health: examine };
}

/** Describes an error as a command would. */
export async function failureOf(error: unknown, session: Session): Promise<Failure> {
  const known = isEtcdError(error, 'Compacted') ? compactedError() : error;
  const { message, hint } = await session.explained(callFailure(known));
  return { message, hint };
}

/**
 * Returns the facts at the top of the page. It also answers while the keys cannot be read, as in a
 * cluster without a leader, so that the page can still show the view Health.
 */
function overviewOf(
  options: RouteOptions,
  { revisions, failure }: Pick<Overview, 'revisions' | 'failure'>,
): Overview {
  const { source, kind, notices, progress, examiner, vitals } = options;
  const { keys, prefix, separator, decoding } = source;
  if (revisions !== undefined) source.catchUpTimes();
  // This does not wait for the check of a file's hash. The page asks again and again, and gets the
  // result later.
  const completeness = new Completeness([...keys.shortfalls(), ...obstaclesOf(keys)]);
  return {
    name: keys.name,
    kind,
    prefix,
    separator,
    showsSecrets: decoding.showSecrets === true,
    history: source.history,
    storage: vitals?.storage ?? '',
    condition: examiner.condition,
    revisions,
    mayHaveOlder: source.mayHaveOlder,
    failure,
    damage: completeness.texts('damaged-file'),
    missing: completeness.texts(
      'stale-end',
      'unusable-backup',
      'missing-in-log',
      'stale-database',
      'unread',
    ),
    notices: [
      ...notices,
      ...completeness.texts('unconfirmed', 'lost-changes'),
      ...(source.chronology?.notes ?? []),
      ...[source.timesFailure, source.originsFailure, decoding.decryption?.firstFailure].filter(
        (text) => text !== undefined,
      ),
    ],
    progress: progress.take(),
    timesVersion: source.timesVersion,
    hasTimes: source.hasTimes,
  };
}
