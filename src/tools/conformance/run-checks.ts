/**
 * The operation behind `conformance`: runs the checks of `areas/` against one server, each with
 * keys below a prefix of its own, turns their outcomes into a report, and deletes the keys again.
 */

import { errorMessage } from '../../base/errors.js';
import { compareVersions } from '../../base/release.js';
import type { CallOptions } from '../../client/caller.js';
import { CallError } from '../../client/errors.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { COMPACTION } from './areas/compaction.js';
import { GATEWAY } from './areas/gateway.js';
import { KEYS } from './areas/keys.js';
import { LEASES } from './areas/leases.js';
import { LOCKS } from './areas/locks.js';
import { MAINTENANCE } from './areas/maintenance.js';
import { RANGES } from './areas/ranges.js';
import { TRANSACTIONS } from './areas/transactions.js';
import { USERS } from './areas/users.js';
import { WATCHES } from './areas/watches.js';
import {
  type Area,
  type AreaName,
  type Check,
  isInconclusive,
  isRefusal,
  NotCheckable,
  NotUndone,
  type SideEffect,
} from './check.js';
import { type CheckResult, type Finding, type Report, safeText } from './report.js';
import { type ServerUnderTest, Trial } from './trial.js';

/** All checks, in the order of the report. */
const AREAS: readonly Area[] = [
  KEYS,
  RANGES,
  TRANSACTIONS,
  COMPACTION,
  WATCHES,
  LEASES,
  LOCKS,
  MAINTENANCE,
  USERS,
  GATEWAY,
];

/** Number of checks that run at the same time. */
const CONCURRENCY = 32;
/** Number of concurrent single-key deletes, if the server does not support range deletes. */
const DELETIONS = 64;

export interface CheckOptions {
  readonly server: Omit<ServerUnderTest, 'version' | 'refusesPuts'>;
  readonly endpoint: string;
  /** Each run creates its own prefix under this prefix, so that runs do not disturb each other. */
  readonly prefix: string;
  /** Time limit of each answer. */
  readonly limitMillis: number;
  /** What the checks may change apart from their own keys. */
  readonly allowed: ReadonlySet<SideEffect>;
  /** The parts of the API to check. */
  readonly areas: readonly AreaName[];
  /** Ends the run once the calls in flight have ended. The run's keys are still deleted. */
  readonly signal?: AbortSignal | undefined;
}

interface PlannedCheck extends Check {
  readonly area: string;
}

/**
 * Finds out which guarantees of etcd's API a server meets.
 * @throws RpcError if the server does not answer at all, or the user may not use the prefix
 * @throws NotUndone
 */
export async function runChecks(options: CheckOptions): Promise<Report> {
  const { server: given, signal, endpoint } = options;
  const started = given.clock.monotonicMillis();
  const prefix = `${options.prefix}${given.random.bytes(4).toString('hex')}/`;
  const version = await checkAccessAndVersion({ ...options, prefix });
  const server: ServerUnderTest = { ...given, version, refusesPuts: false };
  const planned = AREAS.filter(({ name }) => options.areas.includes(name)).flatMap(
    ({ name: area, checks }) => checks.map((check): PlannedCheck => ({ ...check, area })),
  );
  const results = new Map<Check, CheckResult>();
  let isClean = false;
  const underWay = new Set<Trial>();
  signal?.addEventListener('abort', () => {
    for (const trial of underWay) trial.interrupt();
  });
  const run = async (check: PlannedCheck): Promise<void> => {
    if (signal?.aborted) return;
    const trial = new Trial(server, `${prefix}${planned.indexOf(check)}/`);
    underWay.add(trial);
    results.set(check, await resultOf(check, trial, options));
    underWay.delete(trial);
  };
  try {
    const harmless = planned.filter(({ changes }) => changes === undefined).values();
    const worker = async (): Promise<void> => {
      for (const check of harmless) await run(check);
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, worker));
    // Run the checks with side effects last, one at a time. A compaction would remove the history
    // that other checks read, and enabling authentication would make their calls fail.
    for (const check of planned) if (check.changes !== undefined) await run(check);
  } finally {
    isClean = await deleteKeys(server, prefix, options.limitMillis);
  }
  if (signal?.aborted) {
    const unanswered = planned.filter((check) => results.get(check)?.state === 'no answer');
    if (isClean && unanswered.length === 0) throw signal.reason;
    const advice = unanswered.some(({ changes }) => changes === 'auth')
      ? '; check the users and roles, and whether authentication is on'
      : '';
    throw new NotUndone(`interrupted; keys may remain below ${prefix}${advice}`);
  }
  return {
    endpoint,
    version,
    seconds: (given.clock.monotonicMillis() - started) / 1000,
    results: planned.flatMap((check) => results.get(check) ?? []),
    leftPrefix: isClean ? undefined : prefix,
  };
}

/**
 * Makes sure that the server answers and that the user may use the prefix, so that neither problem
 * shows up as a long list of missing features. Returns the server's version, if it reports one.
 */
async function checkAccessAndVersion({
  server,
  limitMillis,
  prefix,
}: CheckOptions): Promise<string | undefined> {
  const { client } = server;
  const bounds = (): CallOptions => ({ deadlineMillis: client.deadlineIn(limitMillis) });
  const key = Buffer.from(prefix);
  const throwIfRefused = (error: unknown): void => {
    if (isRefusal(error)) throw error;
  };
  await client.kv.range({ key }, bounds()).catch((error: unknown) => {
    throwIfRefused(error);
    if (error instanceof CallError || !(error instanceof RpcError)) throw error;
  });
  // Deleting a key that does not exist changes nothing, but needs the permission to write.
  await client.kv.deleteRange({ key }, bounds()).catch(throwIfRefused);
  const status = await client.maintenance.status(bounds()).catch((error: unknown) => {
    // A server may lack the Status call. But if the call only got no answer, stop: without the
    // version, features of later releases would count as missing.
    if (isInconclusive(error)) throw error;
  });
  return safeText(status?.version ?? '') || undefined;
}

async function resultOf(
  check: PlannedCheck,
  trial: Trial,
  { allowed, limitMillis }: CheckOptions,
): Promise<CheckResult> {
  const { area, name, since, changes } = check;
  const about = { area, name, since, seconds: 0 };
  const { clock, version } = trial.server;
  if (compareVersions(since, version) > 0) {
    return { ...about, state: 'not in this release', detail: `new in ${since}` };
  }
  if (changes !== undefined && !allowed.has(changes)) {
    return { ...about, state: 'not checked', detail: `needs --allow-${changes}` };
  }
  const started = clock.monotonicMillis();
  trial.allow(limitMillis);
  const outcome = await check
    .run(trial)
    .then(
      () => ({ state: 'ok', detail: '' }) as const,
      (error: unknown) => failureOf(error, trial),
    )
    .finally(() => trial.end(limitMillis));
  return { ...about, ...outcome, seconds: (clock.monotonicMillis() - started) / 1000 };
}

/** Decides what the error of a check says about the server. */
function failureOf(error: unknown, { expiry }: Trial): Finding {
  if (error instanceof NotUndone) throw error;
  if (error instanceof NotCheckable || isRefusal(error)) {
    return { state: 'not checked', detail: error.message };
  }
  // After the deadline, calls fail only because they are cancelled, so report the timeout instead.
  const state = isInconclusive(error) ? 'no answer' : 'missing';
  return expiry ?? { state, detail: safeText(errorMessage(error)) };
}

/**
 * Deletes the keys of a run, one by one if the server does not support range deletes. Returns
 * whether all keys are gone.
 */
async function deleteKeys(
  server: ServerUnderTest,
  prefix: string,
  limitMillis: number,
): Promise<boolean> {
  const trial = new Trial(server, prefix);
  trial.allow(limitMillis);
  try {
    // Ignore an error here. The check for range deletes reports it.
    await trial.delete(trial.all).catch(() => undefined);
    const { kvs } = await trial.range();
    while (kvs.length > 0) {
      await Promise.all(kvs.splice(0, DELETIONS).map((keyValue) => trial.remove(keyValue)));
    }
    return (await trial.range()).kvs.length === 0;
  } catch {
    return false;
  } finally {
    await trial.end(limitMillis);
  }
}
