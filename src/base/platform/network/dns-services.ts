import { resolveSrv } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';

/** Settings for completing host names that are not fully qualified. */
export interface NameSearch {
  /** Domains to append, in order. */
  readonly domains: readonly string[];
  /** A name with at least this many dots is first looked up unchanged. */
  readonly dots: number;
}

/** A DNS SRV record. */
export interface ServiceRecord {
  readonly name: string;
  readonly port: number;
  /** Records with a lower number are preferred. */
  readonly priority: number;
  /**
   * Relative share of the connections among records with the same priority. If the weight is absent
   * or 0, the record gets very few connections.
   */
  readonly weight?: number;
}

const CONFIGURATION = '/etc/resolv.conf';
const MAX_DOTS = 15;

/**
 * Reads the search domains and the option `ndots` from a resolv.conf, following Go's rules. The
 * last `search` or `domain` line wins; if there is no such line, the domain of this host is used.
 */
export function parseNameSearch(text: string, host: string): NameSearch {
  let domains: string[] = [];
  let dots = 1;
  for (const line of text.split('\n')) {
    const [keyword, ...values] = line.split(/[ \t\r]+/).filter((word) => word !== '');
    if (keyword === 'search') domains = values;
    else if (keyword === 'domain' && values[0] !== undefined) domains = [values[0]];
    else if (keyword === 'options') {
      const value = values.findLast((option) => option.startsWith('ndots:'))?.slice(6);
      if (value !== undefined) dots = Math.min(Number.parseInt(value, 10) || 0, MAX_DOTS);
    }
  }
  const named = domains.map(withoutDot).filter((domain) => domain !== '');
  const own = host.includes('.') ? withoutDot(host.slice(host.indexOf('.') + 1)) : '';
  return { domains: named.length === 0 && own !== '' ? [own] : named, dots };
}

/**
 * Expands a name that a user entered into the ordered list of names to look up. A name that ends
 * with a dot is already complete.
 */
export function searchedNames(name: string, { domains, dots }: NameSearch): string[] {
  if (name.endsWith('.')) return [withoutDot(name)];
  const completed = domains.map((domain) => `${name}.${domain}`);
  return name.split('.').length > dots ? [name, ...completed] : [...completed, name];
}

/**
 * Looks up SRV records and sorts them by priority. Also tries the search domains, which Node.js
 * does not do.
 *
 * @throws the error of the last lookup if no name has records
 */
export async function resolveServices(
  name: string,
  resolve: (name: string) => Promise<readonly ServiceRecord[]> = resolveSrv,
  search?: NameSearch,
): Promise<ServiceRecord[]> {
  let failure: unknown;
  for (const candidate of searchedNames(name, search ?? (await systemSearch()))) {
    try {
      const records = await resolve(candidate);
      return records.toSorted((one, other) => one.priority - other.priority);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}

/** Reads the system's configuration. If there is none, only the domain of this host is used. */
async function systemSearch(): Promise<NameSearch> {
  const text = await readFile(CONFIGURATION, 'utf8').catch(() => '');
  return parseNameSearch(text, hostname());
}

export function withoutDot(name: string): string {
  return name.endsWith('.') ? name.slice(0, -1) : name;
}
