import { withoutPrivateKeys } from './private-keys.js';

/*
 * Keeps the secrets in URLs out of messages, logs and saved settings. This works on the text, since
 * a URL with a secret is often one that no parser accepts: a password with an unescaped slash, an
 * unknown scheme, or another tool's spelling.
 */

/**
 * `USER:PASSWORD@`, where the password may contain slashes, as Amazon's secret keys do. It does not
 * reach into the next URL of a list, the next option or the next string of JSON.
 */
const USER_AND_PASSWORD = String.raw`[^\s/?:]*:(?:(?!://)[^\s"&])*@`;
/** All that precedes the host, such as a token without a user. It ends before an endpoint. */
const USER_INFO = String.raw`(?:(?![?&]endpoint=)[^\s/])*@`;
/** The option `endpoint` of a bucket's URL is itself a URL, whose scheme may be left out. */
const LOGIN = new RegExp(
  `(://|[?&]endpoint=)(?:${USER_AND_PASSWORD}(?:${USER_INFO})?|${USER_INFO})`,
  'g',
);

/** `sig` is the signature of an Azure access token. */
const SECRET_OPTION =
  /([?&](?:sig|[\w-]*(?:signature|secret|token|password|credential|(?:access|account|secret)[-_]?key))=)[^\s"&]*/gi;

/**
 * Masks the logins and the secret options of all URLs in a text. Whatever repeats a user's words
 * calls this, so it also masks a private key that was given in place of a location.
 */
export function withoutUrlSecrets(text: string): string {
  // Options come first, because an `@` in one of them would pass for the end of a login.
  return withoutPrivateKeys(text).replace(SECRET_OPTION, '$1***').replace(LOGIN, '$1***@');
}

export function hasUrlSecret(text: string): boolean {
  return text.search(LOGIN) >= 0 || text.search(SECRET_OPTION) >= 0;
}

/**
 * Returns one URL, or a location such as restic's `s3:HOST/BUCKET`, without its login and its query.
 * As the text has nothing else, a password may contain any character.
 */
export function shownLocation(location: string): string {
  return withoutUrlSecrets(location)
    .replace(/^((?:[\w+.-]+:)+\/\/|\w+:(?!\w+:\/\/))[^/?:]*:.*@/s, '$1***@')
    .replace(/\?.*/s, '');
}

/** Whether a URL begins with `USER@` or `USER:PASSWORD@`, even if the password is not escaped. */
export function hasLogin(url: string): boolean {
  return /^[^/]*\/\/(?:[^/?]*|[^/?:]*:.*)@/s.test(url);
}
