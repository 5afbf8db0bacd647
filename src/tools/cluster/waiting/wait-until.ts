import { setTimeout as sleep } from 'node:timers/promises';
import { isError } from '../../../base/errors.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Client } from '../../../client/client.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import type { Condition } from './conditions.js';

/*
 * The loop of the command `wait`. Scripts often call it before the cluster has started, so failed
 * connections are no errors here, only reasons to try again.
 */

/** Pause between two attempts. */
const RETRY_MILLIS = 250;
/**
 * A watch is replaced by a new read after this time, in case the cluster was restored meanwhile.
 */
const MAX_WATCH_MILLIS = 30_000;
/**
 * Errors with these codes end the wait at once, because another attempt would fail in the same way.
 */
const FINAL_CODES: ReadonlySet<number> = new Set([
  GrpcCode.InvalidArgument,
  GrpcCode.PermissionDenied,
  GrpcCode.Unauthenticated,
  GrpcCode.Unimplemented,
]);

/** Clients that are closed together. */
interface Connections {
  connect(endpoint?: string): Promise<Client>;
  close(): void;
}

export interface WaitOptions {
  /** With 0, the condition is tested once. */
  readonly timeoutMillis: number;
  readonly callMillis: number;
  /**
   * Opens the connections for one attempt. Each attempt gets new ones, because an old connection
   * waits longer and longer between its tries to reconnect, and would notice a started server late.
   */
  readonly open: () => Connections;
}

/** Why the condition did not hold at the end: as text, or as the error of a call. */
export type Unmet = { readonly reason: string } | { readonly error: unknown };

/**
 * Waits until a condition holds, also while the cluster is out of reach.
 * @returns undefined if it holds in time
 * @throws RpcError, or what `connect` throws, if the cluster refuses the user or the request
 */
export async function waitUntil(
  condition: Condition,
  { timeoutMillis, callMillis, open }: WaitOptions,
): Promise<Unmet | undefined> {
  const now = (): number => nodeClock.monotonicMillis();
  const end = now() + timeoutMillis;
  const callEnd = timeoutMillis === 0 ? Number.POSITIVE_INFINITY : end;
  let unmet: Unmet | undefined;
  do {
    const connections = open();
    const watching = new AbortController();
    if (timeoutMillis === 0) watching.abort();
    const timer = nodeClock.setTimer(Math.min(end - now(), MAX_WATCH_MILLIS), () =>
      watching.abort(),
    );
    try {
      const holds = await condition({
        connect: (endpoint) => connections.connect(endpoint),
        callOptions: () => ({ deadlineMillis: Math.min(now() + callMillis, callEnd) }),
        onUnmet: (reason) => {
          unmet = { reason };
        },
        signal: watching.signal,
      });
      if (holds) return undefined;
    } catch (error) {
      const code = codeOf(error);
      if (code === undefined || FINAL_CODES.has(code)) throw error;
      // Near the end, a call may fail only because the wait's time is up. Keep the reason from the
      // attempt before it then, which tells the user more.
      if (unmet === undefined || now() < end - RETRY_MILLIS) unmet = { error };
    } finally {
      timer.cancel();
      connections.close();
    }
    await sleep(Math.max(0, Math.min(RETRY_MILLIS, end - now())));
  } while (now() < end);
  return unmet ?? { reason: 'the condition does not hold' };
}

function codeOf(error: unknown): number | undefined {
  if (error instanceof RpcError) return error.code;
  return isError(error) ? codeOf(error.cause) : undefined;
}
