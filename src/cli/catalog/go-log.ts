/**
 * Some of etcd's tools, such as etcd-dump-logs, print their messages with Go's `log` package, which
 * puts the time before each line. etcdkit does the same when it is started under the name of such a
 * tool.
 */

import { localTime } from '../terminal/tool-log.js';
import { PROGRAMS, type ProgramName } from './programs.js';

/** Returns the text that a program prints before an error message. */
export function failurePrefix(program: ProgramName): string {
  return PROGRAMS[program].logsLikeGo ? goLogTime() : 'Error: ';
}

/** Formats a line for stderr, with a timestamp if the program's messages have timestamps. */
export function logLine(program: ProgramName, text: string): string {
  return `${PROGRAMS[program].logsLikeGo ? goLogTime() : ''}${text}\n`;
}

/** Returns the prefix of a line of Go's `log` package: `2006/01/02 15:04:05 `, in local time. */
export function goLogTime(): string {
  return `${localTime(new Date()).slice(0, 19).replaceAll('-', '/').replace('T', ' ')} `;
}
