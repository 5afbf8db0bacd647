import { shellWord } from '../../base/shell-word.js';

/** Returns a hint if the prefix of a command that has found nothing looks like a source. */
export function misplacedSourceHint(
  command: string,
  [prefix = '', source]: readonly string[],
): string {
  if (source !== undefined || !/\.(db|gz|zst|age|etcd)\/?$|^context:|:\/\//.test(prefix)) return '';
  return `a source is the second argument: etcdkit ${command} '' ${shellWord(prefix)}\n`;
}
