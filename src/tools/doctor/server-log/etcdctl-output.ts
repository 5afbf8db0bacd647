/** Finds the alarms in what etcdctl printed, which support bundles save beside the logs. */

import { parseJson } from '../../../base/plain-value.js';
import type { AlarmKind } from '../facts.js';

/** The logs of other programs quote alarms too, also long after they were disarmed. */
const OUTPUT_FILE = /(alarm|endpoint.?(status|health)|etcd.*(status|health))[^\\/]*$/i;
/** `alarm list` and the errors of `endpoint status`, which a table may wrap; `endpoint health`. */
const ALARM_TEXT =
  /(?:memberID:\d+ +|\| +)alarm:(NOSPACE|CORRUPT)|Active Alarm\(s\):((?: +(?:NOSPACE|CORRUPT))+)/g;
/** `alarm list -w json` has the numbers of the protocol. */
const ALARM_NUMBERS: Readonly<Record<string, AlarmKind>> = { 1: 'NOSPACE', 2: 'CORRUPT' };

/** @param isNamed whether the user has named this very file */
export function mayBeEtcdctlOutput(path: string, isNamed: boolean): boolean {
  return isNamed || OUTPUT_FILE.test(path);
}

export function alarmsIn(text: string): AlarmKind[] {
  const inText = [...text.matchAll(ALARM_TEXT)].map(([, one, several]) => one ?? several).join();
  const { alarms }: { alarms?: unknown } = parseJson(text) ?? {};
  const inJson = Array.isArray(alarms) ? alarms.map((each) => ALARM_NUMBERS[each?.alarm]) : [];
  return Object.values(ALARM_NUMBERS).filter(
    (kind) => inText.includes(kind) || inJson.includes(kind),
  );
}
