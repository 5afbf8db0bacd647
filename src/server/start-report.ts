import { errorMessage } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';
import type { PeerCalls } from '../member/ports/peer-calls.js';
import type { ServerConfig } from './config/server-config.js';

/** Time until the first report, and between the later ones, in ms. */
const FIRST_REPORT_MILLIS = 10_000;
const REPORT_MILLIS = 30_000;
/** Time in which this member must answer at its own peer URL, in ms. */
const PROBE_MILLIS = 3000;

export interface StartReportOptions {
  readonly config: Pick<ServerConfig, 'advertisePeerUrls'>;
  readonly member: Pick<LocalMember, 'leaderId' | 'appliedIndex' | 'cluster'>;
  readonly calls: Pick<PeerCalls, 'members'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Logs from time to time what a member that does not serve yet waits for, until `start` ends. */
export async function reportWaiting(
  options: StartReportOptions,
  start: Promise<void>,
): Promise<void> {
  const { member, clock, logger } = options;
  let isWaiting = true;
  const report = async (): Promise<void> => {
    const reason = await reasonToWait(options);
    if (!isWaiting) return;
    logger.warn('this member is still waiting for its cluster', {
      'local-member-id': formatId(member.cluster.localMemberId),
      'applied-index': member.appliedIndex,
      reason,
    });
    timer = clock.setTimer(REPORT_MILLIS, report);
  };
  let timer: Timer = clock.setTimer(FIRST_REPORT_MILLIS, report);
  try {
    await start;
  } finally {
    isWaiting = false;
    timer.cancel();
  }
}

async function reasonToWait({ config, member, calls }: StartReportOptions): Promise<string> {
  const urls = config.advertisePeerUrls.map(({ text }) => text);
  const state =
    member.leaderId === 0n
      ? `it has heard from no leader; a majority must run, and reach this member at ${urls.join()}`
      : `it is not up to date with the leader, which sends the data to ${urls.join()}`;
  try {
    await calls.members(urls, PROBE_MILLIS);
    return state;
  } catch (error) {
    return `${state}. This member cannot reach itself there (${errorMessage(error)}); check --initial-advertise-peer-urls, --listen-peer-urls and the firewall`;
  }
}
