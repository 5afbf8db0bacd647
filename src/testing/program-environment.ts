import { quoteGo } from '../base/go-format.js';
import { ToolError } from '../base/tool-error.js';
import type { Credentials } from './credentials.js';
import type { Member } from './member.js';

export const FAULT_VARIABLE = 'ETCDKIT_FAULT_URL';

/** Variables of etcdctl that would lead it to another cluster. */
const OTHER_CLUSTER = ['DISCOVERY_SRV', 'DISCOVERY_SRV_NAME', 'KUBEADM', 'STATIC_POD'];
const OTHER_TLS = ['CACERT', 'CERT', 'KEY', 'INSECURE_TRANSPORT', 'INSECURE_SKIP_TLS_VERIFY'];
const PLACEHOLDER = /\{([\w-]+)\}/g;

/** The placeholders of templates, each with the option that it needs. */
const PLACEHOLDERS = {
  endpoints: undefined,
  urls: undefined,
  endpoint: undefined,
  url: undefined,
  host: undefined,
  port: undefined,
  cacert: 'tls',
  cert: 'tls',
  key: 'tls',
  user: 'auth',
  password: 'auth',
} as const;

type Placeholder = keyof typeof PLACEHOLDERS;
type Environment = Record<string, string | undefined>;

export const PLACEHOLDER_LIST: string = Object.keys(PLACEHOLDERS)
  .map((name) => `{${name}}`)
  .join(', ');

/** The flags of `exec` that decide the variables. */
export interface EnvironmentRequest {
  /** Each is `NAME=TEMPLATE`. */
  readonly env: readonly string[];
  readonly unset: readonly string[];
  readonly tls: boolean;
  readonly auth: boolean;
}

/** The variables through which a program finds its test cluster. */
export class ProgramEnvironment {
  readonly #templates: ReadonlyMap<string, string>;
  readonly #unset: readonly string[];

  /** @throws ToolError if a name or a template is invalid */
  constructor(request: EnvironmentRequest) {
    this.#templates = new Map(request.env.map((text) => parseAssignment(text, request)));
    this.#unset = request.unset;
    for (const name of request.unset) {
      if (name.includes('=')) throw invalid('unset', name, 'it must be the name of a variable');
      if (this.#templates.has(name)) throw invalid('unset', name, '--env sets that variable');
    }
  }

  variables(
    inherited: Readonly<Environment>,
    { members, tls, login }: Credentials & { readonly members: readonly Member[] },
    faultUrl: string,
  ): Environment {
    const { endpoint = '', url = '' } = members[0] ?? {};
    const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(endpoint) ?? [];
    const endpoints = members.map((member) => member.endpoint).join(',');
    const urls = members.map((member) => member.url).join(',');
    const values = { endpoints, urls, endpoint, url, host, port, ...tls, ...login };
    const variables: Environment = { ...inherited, [FAULT_VARIABLE]: faultUrl };
    // With certificates from the server's flags, the user's variables may be the ones that fit.
    const keepsTls = tls === undefined && /^(https|unixs):/.test(url);
    const foreign = [
      ...OTHER_CLUSTER,
      ...(keepsTls ? [] : OTHER_TLS),
      ...(login ? ['AUTH_JWT_TOKEN'] : []),
    ];
    for (const name of foreign) delete variables[`ETCDCTL_${name}`];
    // etcdctl would ask for the password of a login that this server does not need.
    const hasPassword = inherited.ETCDCTL_PASSWORD || inherited.ETCDCTL_USER?.includes(':');
    if (!hasPassword && !members[0]?.requiresLogin) delete variables.ETCDCTL_USER;
    // Not all clients accept URLs.
    const own = { endpoints: url.startsWith('http:') ? endpoints : urls, ...tls, ...login };
    for (const [name, value] of Object.entries(own))
      variables[`ETCDCTL_${name.toUpperCase()}`] = value;
    for (const [name, template] of this.#templates) {
      variables[name] = template.replace(PLACEHOLDER, (_, word: Placeholder) => {
        const value = values[word];
        if (value === undefined) throw invalid('env', name, `a unix socket has no {${word}}`);
        return value;
      });
    }
    for (const name of this.#unset) delete variables[name];
    return variables;
  }
}

function parseAssignment(text: string, request: EnvironmentRequest): [string, string] {
  const [, name, template = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined) throw invalid('env', text, 'write it like ETCD_URL={url}');
  for (const [placeholder, word = ''] of template.matchAll(PLACEHOLDER)) {
    if (!Object.hasOwn(PLACEHOLDERS, word)) {
      throw invalid('env', text, `${placeholder} is none of ${PLACEHOLDER_LIST}`);
    }
    const option = PLACEHOLDERS[word as Placeholder];
    if (option && !request[option]) throw invalid('env', text, `${placeholder} needs --${option}`);
  }
  return [name, template];
}

function invalid(flag: string, text: string, reason: string): ToolError {
  return new ToolError('invalid-argument', `invalid --${flag} ${quoteGo(text)}: ${reason}`);
}
