import { quoteGo } from '../../../base/go-format.js';
import { ToolError, type ToolErrorOptions } from '../../../base/tool-error.js';
import { joinHostPort } from '../../../protocol/net/address.js';
import { formatIp, parseIp } from '../../../protocol/tls/x509/ip-address.js';

/*
 * Parses and checks the members that the user gives to `cluster init`, such as `a=10.0.0.1`.
 * Mistakes are refused here, because later they would only show as a cluster that does not start.
 */

/** etcd recommends at most seven members. More than this are a mistake in the command line. */
const MAX_MEMBERS = 32;
const DEFAULT_PORTS = { client: '2379', peer: '2380' };

/** Valid names of members. A name is also used for a directory, and within `initial-cluster`. */
const NAME = /^[a-z\d][\w.-]{0,252}$/i;
const MEMBER = /^([^=]*)=(?:\[([^\]]*)\]|([^:[\]]*))(?::(\d+):(\d+))?$/;
const LABEL = /^(?!-)[a-z\d_-]{1,63}(?<!-)$/;
const MAX_HOST_LENGTH = 253;

export interface PlannedMember {
  readonly name: string;
  /** A host name in lower case, or an IP address without brackets. */
  readonly host: string;
  readonly clientPort: number;
  readonly peerPort: number;
}

export function httpsUrl(host: string, port: number): string {
  return `https://${joinHostPort(host, port)}`;
}

export function isLoopback(host: string): boolean {
  return ['localhost', '::1'].includes(host) || /^127\.[\d.]+$/.test(host);
}

/**
 * Parses arguments of the form `NAME=HOST[:CLIENT_PORT:PEER_PORT]`.
 * @throws ToolError if they cannot form a cluster
 */
export function plannedMembers(words: readonly string[]): PlannedMember[] {
  if (words.length === 0) throw invalid('cluster init needs the members, as NAME=HOST');
  if (words.length > MAX_MEMBERS) throw invalid(`more than ${MAX_MEMBERS} members`);
  const members = words.map(plannedMember);
  // Some file systems do not tell upper case from lower case.
  const name = repeated(members.map((member) => member.name.toLowerCase()));
  if (name !== undefined) throw invalid(`two members have the name ${name}`);
  const address = repeated(
    members.flatMap(({ host, clientPort, peerPort }) =>
      [clientPort, peerPort].map((port) =>
        joinHostPort(host === 'localhost' ? '127.0.0.1' : host, port),
      ),
    ),
  );
  if (address !== undefined) {
    throw invalid(`the address ${address} is used twice`, {
      hint: 'Members on one host need ports of their own: NAME=HOST:CLIENT_PORT:PEER_PORT.',
    });
  }
  const local = members.find(({ host }) => isLoopback(host));
  const remote = members.find(({ host }) => !isLoopback(host));
  if (local !== undefined && remote !== undefined) {
    throw invalid(
      `${remote.name} could not reach ${local.name} at the loopback address ${local.host}`,
    );
  }
  return members;
}

function plannedMember(word: string): PlannedMember {
  const match = MEMBER.exec(word);
  if (match === null) {
    throw invalid(`${quoteGo(word)} is not NAME=HOST or NAME=HOST:CLIENT_PORT:PEER_PORT`, {
      hint: 'Leave out https://, and put an IPv6 address in brackets.',
    });
  }
  const [, name = '', inBrackets, plain = ''] = match;
  if (!NAME.test(name)) {
    throw invalid(
      `invalid name ${quoteGo(name)}: use letters, digits, ".", "_" and "-", and begin with a letter or digit`,
    );
  }
  return {
    name,
    host: checkedHost(inBrackets ?? plain),
    clientPort: checkedPort(match[4] ?? DEFAULT_PORTS.client),
    peerPort: checkedPort(match[5] ?? DEFAULT_PORTS.peer),
  };
}

/**
 * Returns a host name or an IP address in its usual form.
 * @throws ToolError if others cannot connect to it, or a certificate cannot name it
 */
export function checkedHost(text: string): string {
  const bytes = parseIp(text);
  if (bytes !== undefined) {
    const address = formatIp(bytes);
    if (address !== '0.0.0.0' && address !== '::') return address;
    throw invalid(`${text} is not an address that others can connect to`);
  }
  const host = text.toLowerCase();
  const isName =
    host.length <= MAX_HOST_LENGTH && host.split('.').every((part) => LABEL.test(part));
  // A name whose last part is a number, such as 10.0.0.256, is taken for a mistyped IP address.
  if (isName && !/(^|\.)\d+$/.test(host)) return host;
  throw invalid(`${quoteGo(text)} is neither a host name nor an IP address`);
}

function checkedPort(text: string): number {
  const port = Number(text);
  if (port < 1 || port > 65_535) throw invalid(`invalid port ${text}`);
  return port;
}

function repeated(texts: readonly string[]): string | undefined {
  return texts.find((text, at) => texts.indexOf(text) !== at);
}

function invalid(message: string, options?: ToolErrorOptions): ToolError {
  return new ToolError('invalid-argument', message, options);
}
