import type { PlainObject } from '../../../base/plain-value.js';
import { listAt, textAt } from '../../decoding/object-fields.js';

/** Returns a discovery document, or undefined if the API server has none at that path. */
type Discover = (path: string) => Promise<PlainObject | undefined>;

/**
 * Finds the version in which an API server serves a resource. That need not be the stored one:
 * Kubernetes 1.34 stores a DeviceClass as v1beta2, and serves it only as v1.
 */
export class ServedVersions {
  readonly #discover: Discover;
  /** The discovery documents by their URL paths. An API server has only a few for each group. */
  readonly #documents = new Map<string, Promise<PlainObject | undefined>>();

  constructor(discover: Discover) {
    this.#discover = discover;
  }

  /**
   * Returns the stored version if it is served, and otherwise the one that the server prefers.
   * Undefined if the resource is not served at all.
   * @param stored an `apiVersion`, such as `apps/v1`; the result has the same form
   */
  async of(stored: string, plural: string): Promise<string | undefined> {
    const [group, version] = stored.split('/');
    // The core group has only ever had v1.
    if (version === undefined || (await this.#serves(stored, plural))) return stored;
    // The server lists the versions of a group in the order of its preference.
    for (const listed of listAt(await this.#document(group ?? ''), 'versions')) {
      const candidate = textAt(listed, 'groupVersion');
      if (candidate !== undefined && (await this.#serves(candidate, plural))) return candidate;
    }
    return undefined;
  }

  async #serves(apiVersion: string, plural: string): Promise<boolean> {
    const resources = listAt(await this.#document(apiVersion), 'resources');
    return resources.some((resource) => textAt(resource, 'name') === plural);
  }

  #document(name: string): Promise<PlainObject | undefined> {
    const path = `/apis/${name.split('/').map(encodeURIComponent).join('/')}`;
    const document = this.#documents.get(path) ?? this.#discover(path);
    this.#documents.set(path, document);
    return document;
  }
}
