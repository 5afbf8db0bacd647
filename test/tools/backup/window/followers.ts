import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { Client } from '../../../../src/client/client.js';
import { ChangeTimes } from '../../../../src/tools/backup/following/change-times.js';

import {
  type FollowEvent,
  type FollowJob,
  followBackups,
} from '../../../../src/tools/backup/making/follow-backups.js';
import { OutcomeRecorder } from '../../../../src/tools/backup/metrics/outcome-recorder.js';
import { memberSource } from '../../../../src/tools/files/snapshots/snapshot-source.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { type BackupStore, StoreError } from '../../../../src/tools/stores/store.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';
import { useOwnTmpdir } from '../../../support/temp-dir.js';

const INTERVAL_MILLIS = 1000;
/** A follower asks for the cluster's revision this often. */
const ASK_MILLIS = 500;
/** A killed follower that has not ended after this much real time is taken to wait for a timer. */
const STUCK_MILLIS = 1000;
/** A follower that reports this many successes in a row has nothing left to do. */
const QUIET_OUTCOMES = 4;

interface Running {
  readonly metrics: OutcomeRecorder;
  /** After this many more calls of the store, the follower is as good as killed. */
  callsLeft: number;
  quiet: number;
  revision: number;
  /** When it asked the last question for the revision that is answered, on the monotonic clock. */
  answeredMillis: number;
  isAsking: boolean;
  stop(): Promise<void>;
}

/** Followers of one store on a simulated clock, which is also the wall clock of all commands. */
export class Followers {
  readonly clock = new ManualClock(Date.now());
  readonly running = new Set<Running>();
  readonly problems: string[] = [];
  readonly events: FollowEvent[] = [];
  /** While the store is `down` it refuses all requests, and while it is `stalled` they wait. */
  storeState: 'up' | 'down' | 'stalled' = 'up';
  readonly #location: string;
  #backups = 0;
  #failure: unknown;

  constructor(location: string) {
    this.#location = location;
    useOwnTmpdir();
    const wall = vi
      .spyOn(nodeClock, 'wallMillis')
      .mockImplementation(() => this.clock.wallMillis());
    onTestFinished(async () => {
      this.storeState = 'up';
      for (const each of this.running) await this.kill(each);
      wall.mockRestore();
    });
  }

  async start(
    endpoint: string,
    { metricsFile = '', ...job }: Partial<FollowJob> & { metricsFile?: string } = {},
  ): Promise<Running> {
    const client = new Client({ endpoints: [endpoint] });
    const stopped = new AbortController();
    const metrics = new OutcomeRecorder(metricsFile, (problem) => this.problems.push(problem));
    const record = metrics.record.bind(metrics);
    metrics.record = (kind, outcome) => {
      running.quiet = outcome?.isSuccess ? running.quiet + 1 : 0;
      record(kind, outcome);
    };
    const stop = async (): Promise<void> => {
      stopped.abort();
      // A killed process does not catch up.
      if (running.callsLeft <= 0) {
        client.close();
        await this.#passTimeUntil(ended);
      }
      await ended;
      // The process would exit now, so a call that waits for a stalled store must never go on.
      running.callsLeft = 0;
      await metrics.flush();
      client.close();
      this.running.delete(running);
      const failure = this.#failure;
      this.#failure = undefined;
      if (failure !== undefined) throw failure;
    };
    const running: Running = {
      metrics,
      callsLeft: Infinity,
      quiet: 0,
      revision: 0,
      answeredMillis: -1,
      isAsking: false,
      stop,
    };
    const range = client.kv.range.bind(client.kv);
    client.kv.range = async (request, options) => {
      if (options?.signal === undefined) return range(request, options);
      const askedMillis = this.clock.monotonicMillis();
      running.isAsking = true;
      const answer = await range(request, options).finally(() => {
        running.isAsking = false;
      });
      running.answeredMillis = askedMillis;
      return answer;
    };
    const ended = followBackups({
      client,
      metrics,
      store: faulty(await openStore(this.#location), running, this),
      clock: this.clock,
      compression: 'gzip',
      retention: undefined,
      environment: { XDG_STATE_HOME: dirname(this.#location) },
      intervalMillis: INTERVAL_MILLIS,
      signal: stopped.signal,
      callOptions: () => ({ timeoutMillis: PATIENCE_MILLIS }),
      connect: () => {
        this.#backups++;
        return { source: () => memberSource(client, () => ({})), close: () => this.#backups-- };
      },
      onEvent: (event) => {
        running.quiet = 0;
        this.events.push(event);
        if (event.kind === 'problem') this.problems.push(event.problem);
        if (event.kind === 'following') running.revision = event.revision;
        if (event.kind === 'segment') running.revision = event.segment.end.revision;
      },
      ...job,
    }).catch((error: unknown) => {
      if (running.callsLeft > 0) this.#failure = error;
    });
    this.running.add(running);
    return running;
  }

  kill(running: Running): Promise<void> {
    running.callsLeft = 0;
    return running.stop();
  }

  /** Lets time pass, and then some seconds more, until all followers are idle. */
  async wait(millis = 0): Promise<void> {
    this.clock.advance(millis);
    for (const each of this.running) each.quiet = 0;
    await this.#until(({ quiet }) => quiet >= QUIET_OUTCOMES);
  }

  /**
   * Lets time pass without waiting for the store. Before and after, the followers hear from the
   * cluster, as they would all the time on a real clock.
   */
  async pass(millis: number): Promise<void> {
    for (const step of [0, millis]) {
      this.clock.advance(step);
      const now = this.clock.monotonicMillis() + (step === 0 ? 1 : 0);
      while ([...this.running].some(({ answeredMillis }) => answeredMillis < now)) {
        if (this.#failure !== undefined) throw this.#failure;
        if (![...this.running].some(({ isAsking }) => isAsking)) this.clock.advance(ASK_MILLIS);
        await sleep(2);
      }
    }
  }

  /**
   * Makes a change while the clock stands still, until all followers have received it. Otherwise
   * simulated seconds may pass while the change is on its way, and its time is recorded as unknown.
   */
  async inTime(write: () => Promise<number>): Promise<number> {
    await this.pass(0);
    const arrivals = vi.spyOn(ChangeTimes.prototype, 'arrivalOf');
    try {
      const revision = await write();
      const { calls, contexts } = arrivals.mock;
      const receivers = () => new Set(contexts.filter((_, at) => calls[at]?.[0] === revision));
      while (receivers().size < this.running.size) {
        if (this.#failure !== undefined) throw this.#failure;
        await sleep(2);
      }
      return revision;
    } finally {
      arrivals.mockRestore();
    }
  }

  stored(revision: number): Promise<void> {
    return this.#until((each) => each.revision >= revision);
  }

  /** A follower whose client is closed may wait for a timer, which no real time would fire. */
  async #passTimeUntil(ended: Promise<void>): Promise<void> {
    const hasEnded = () => Promise.race([ended.then(() => true), sleep(STUCK_MILLIS, false)]);
    while (!(await hasEnded())) this.clock.advance(ASK_MILLIS);
  }

  async #until(holds: (running: Running) => boolean): Promise<void> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      const alive = [...this.running].filter(({ callsLeft }) => callsLeft > 0);
      if (this.#backups === 0 && alive.every(holds)) return;
      const areWaiting = this.#backups === 0 && this.clock.pendingTimers >= alive.length;
      if (areWaiting) this.clock.advance(INTERVAL_MILLIS);
      await sleep(2);
    }
  }
}

/** A killed process cannot clean up, so its store refuses all further changes. */
function faulty(store: BackupStore, running: Running, followers: Followers): BackupStore {
  return new Proxy(store, {
    get(target, name) {
      const member = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      if (!/^(create|claim|remove|duplicate|list)/.test(String(name))) return member.bind(target);
      return async (...values: unknown[]) => {
        while (followers.storeState === 'stalled') await sleep(2);
        if (followers.storeState === 'down') throw new StoreError('the store is down', undefined);
        if (name !== 'list' && running.callsLeft-- <= 0) throw new StoreError('killed', undefined);
        return member.apply(target, values);
      };
    },
  });
}
