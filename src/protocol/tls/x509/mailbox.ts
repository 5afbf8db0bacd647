/** An email address, split into the parts that name constraints compare. */
export interface Mailbox {
  /** The part before the `@`, without quotes and backslashes. It is case-sensitive. */
  readonly local: string;
  /** The part after the `@`, in lower case. */
  readonly domain: string;
}

/** Matches non-empty labels of printable ASCII characters separated by dots, or an empty string. */
const DOMAIN = /^(?:[!-\-/-~]+(?:\.[!-\-/-~]+)*)?$/;

/** Whether Go accepts the text as a domain name. It accepts an empty text, too. */
export function isDomain(text: string): boolean {
  return DOMAIN.test(text);
}

/** Captures a quoted or an unquoted local part, and the domain (RFC 2821, section 4.1.2). */
const MAILBOX =
  /^(?:"((?:[^"\\\0\t\n\r]|\\[^\0\n\r])*)"|((?:[\w!#$%&'*+\-/=?^`{|}~.]|\\.)+))@(.*)$/s;

/** Parses an email address. Returns undefined if Go does not accept it. */
export function parseMailbox(text: string): Mailbox | undefined {
  const [, quoted, atoms, domain = ''] = MAILBOX.exec(text) ?? [];
  const local = (quoted ?? atoms)?.replace(/\\(.)/gs, '$1');
  if (local === undefined || !isDomain(domain)) return undefined;
  if (atoms !== undefined && local.split('.').includes('')) return undefined;
  return { local, domain: domain.toLowerCase() };
}
