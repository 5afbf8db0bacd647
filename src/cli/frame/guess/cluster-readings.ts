/** Prints a line for each of the two clusters that a refused command may have meant. */

import { isError } from '../../../base/errors.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { AmbiguousCluster } from '../connection/named-twice.js';

/** Matches a word that shows that a line has a password. Such a line is not repeated in an error. */
const HAS_PASSWORD = /^--([\w-]*password|auth-jwt-token)(=|$)|^--(dest-)?user=.*:/;

/** Returns an empty text unless the error is an {@link AmbiguousCluster}, or was caused by one. */
export function clusterReadings(error: unknown, argv: readonly string[]): string {
  if (!(error instanceof AmbiguousCluster))
    return isError(error) ? clusterReadings(error.cause, argv) : '';
  if (mayHavePassword(argv)) return '';
  const { variables, flags } = error;
  const unset = ['env', ...variables.names.flatMap((name) => ['-u', name])];
  const reading = (endpoints: readonly string[], words: readonly string[]): string =>
    `For ${shownText(withoutUrlSecrets(endpoints.join()))}:\n  ${words.map((word) => shellWord(withoutUrlSecrets(word))).join(' ')}\n`;
  return (
    reading(flags.endpoints, [...unset, 'etcdkit', ...argv]) +
    reading(variables.endpoints, ['etcdkit', ...withoutFlags(argv, flags.names)])
  );
}

function mayHavePassword(argv: readonly string[]): boolean {
  return argv.some(
    (word, at) =>
      HAS_PASSWORD.test(word) ||
      (word.includes(':') &&
        (argv.includes('user') || /^--(dest-)?user$/.test(argv[at - 1] ?? ''))),
  );
}

function withoutFlags(argv: readonly string[], names: readonly string[]): string[] {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const isNamed = (word = ''): boolean => names.some((name) => word.split('=')[0] === `--${name}`);
  const takesNextWord = (word = ''): boolean =>
    isNamed(word) && !word.includes('=') && word !== '--kubeadm';
  return argv.filter((word, at) => at >= end || !(isNamed(word) || takesNextWord(argv[at - 1])));
}
