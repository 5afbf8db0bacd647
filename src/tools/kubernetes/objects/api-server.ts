import { EMPTY_BYTES } from '../../../base/bytes.js';
import { readJson } from '../../../base/json-value.js';
import {
  isPlainObject,
  isSameValue,
  type PlainObject,
  plainJson,
} from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { decodeValue } from '../../decoding/decode-value.js';
import { mergeValues } from '../../decoding/merge/merge-values.js';
import { listAt, objectAt, textAt } from '../../decoding/object-fields.js';
import { userContent } from '../../decoding/routine-changes.js';
import { changedFields } from '../../read/changed-fields.js';
import { definitionAsV1 } from '../manifests/definition-version.js';
import { editedAt, withMembers } from '../manifests/edit-object.js';
import { withPresentState } from './object-update.js';
import type { Registry } from './registry.js';
import { ServedVersions } from './served-versions.js';
import {
  contentOf,
  isInert,
  isSameObjectContent,
  NAMESPACES,
  type StoredObject,
} from './stored-object.js';

/** How often a write is tried while controllers keep changing the object's status. */
const MAX_ATTEMPTS = 10;
const MAX_REASON_CHARACTERS = 400;
/** How kubectl begins an answer of the server, unlike a failure to get one. */
const SERVER_ERROR =
  /^(?:Error from server(?: \((\w+)\))?: |(?=The .* is invalid|error: .* is invalid))(.*)/ms;
/** How an API server says that a webhook has refused a request, or has not answered. */
const WEBHOOK_ERROR = /failed calling webhook|admission webhook .* denied the request/s;
/** By its beginning, `history` and `revert` take the write for that of a person. */
const FIELD_MANAGER = 'kubectl-etcdkit';
const WITHOUT_IT = '--kubeconfig=none writes what is safe directly to etcd';
export const WRITTEN_MEANWHILE = 'another client has written it meanwhile';

/** Runs kubectl with the user's kubeconfig. */
export type Kubectl = (
  args: readonly string[],
  input?: string,
) => Promise<{ readonly failed: boolean; readonly stdout: string; readonly stderr: string }>;

export interface ObjectChange {
  readonly now: Registry;
  /** The object as it was judged. Only its status may differ by now. */
  readonly current: StoredObject;
  /** Another version of it, or undefined to delete it. */
  readonly wanted: StoredObject | undefined;
}

class Refusal extends Error {
  readonly status: string | undefined;

  constructor(message: string, status?: string) {
    super(message);
    this.status = status;
  }
}

/** Whether enough is known of the objects to ask an API server for the change. */
export function isServable({ current, wanted }: Omit<ObjectChange, 'now'>): boolean {
  if (current.fault !== undefined) return false;
  if (wanted === undefined) return current.uid !== '' || isInert(current);
  return current.uid !== '' && wanted.uid === current.uid;
}

/** Changes and deletes objects by the rules of Kubernetes. */
export class ApiServer {
  /** Aim a printed `kubectl` or `helm` command at this server, and not at the default one. */
  readonly flags: readonly string[];
  readonly #kubectl: Kubectl;
  /** By the prefix of a registry. */
  readonly #checks = new Map<string, Promise<void>>();
  /** By the wanted object, or by the one to delete. */
  readonly #dryRuns = new WeakMap<StoredObject, Promise<string | undefined>>();
  readonly #versions = new ServedVersions((path) =>
    this.#request('get', path).catch((error: unknown) => {
      if (error instanceof Refusal && error.status === 'NotFound') return undefined;
      throw error;
    }),
  );

  constructor(kubeconfig: string, kubectl: Kubectl) {
    this.flags = [`--kubeconfig=${kubeconfig}`];
    this.#kubectl = kubectl;
  }

  /**
   * Makes a server-side dry run, and returns why the change is refused, if it is.
   * @throws ToolError if the server cannot be reached, or uses another etcd
   */
  refusalOf(change: ObjectChange): Promise<string | undefined> {
    const object = change.wanted ?? change.current;
    const dryRun = this.#dryRuns.get(object) ?? this.write(change, undefined);
    this.#dryRuns.set(object, dryRun);
    return dryRun;
  }

  /** Like {@link refusalOf}, but with `onRevision` it makes the change. */
  async write(
    change: ObjectChange,
    onRevision: ((revision: number) => void) | undefined,
  ): Promise<string | undefined> {
    const check = this.#checks.get(change.now.prefix) ?? this.#requireSameCluster(change);
    this.#checks.set(change.now.prefix, check);
    await check;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      try {
        await (change.wanted
          ? this.#update(change, change.wanted, onRevision)
          : this.#delete(change, onRevision));
        return undefined;
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        if (error.status !== 'Conflict') return error.message;
      }
    }
    return 'it kept changing; repeat the command';
  }

  async #update(
    change: ObjectChange,
    wanted: StoredObject,
    onRevision?: (revision: number) => void,
  ): Promise<void> {
    const { now } = change;
    const url = await this.#urlOf(wanted, now);
    const live = await this.#request('get', url);
    const stored = await requireAsJudged(change);
    const resourceVersion = String(stored.keyValue.modRevision);
    if (textAt(live, 'metadata', 'resourceVersion') !== resourceVersion)
      throw new Refusal(WRITTEN_MEANWHILE, 'Conflict');
    requireKnownFields(stored, wanted, now);
    const [present, earlier] = [servedForm(stored, now), servedForm(wanted, now)];
    // The server's own version has the fields and defaults that this release does not know.
    const base = present.apiVersion === earlier.apiVersion ? present : live;
    if (base.apiVersion !== live.apiVersion) requireSameFields(earlier, base, live);
    const fields = objectAt(mergeValues([withPresentState(earlier, base), base, live]).value);
    const merged = withMembers(fields, { apiVersion: live.apiVersion });
    const guard = { uid: stored.uid, resourceVersion, managedFields: undefined };
    const body = editedAt(merged, ['metadata'], (metadata) => withMembers(metadata, guard));
    const query = `?fieldManager=${FIELD_MANAGER}&fieldValidation=Strict${onRevision ? '' : '&dryRun=All'}`;
    const answer = await this.#request('replace', url + query, body);
    const revision = Number(textAt(answer, 'metadata', 'resourceVersion'));
    if (revision > stored.keyValue.modRevision) onRevision?.(revision);
    requireEffect(live, body, answer);
    if (onRevision) await this.#returnFields(url + query, answer, earlier);
  }

  /** Gives the fields back to their managers. A server-side apply, as in Helm 4, would conflict with ours. */
  async #returnFields(url: string, written: PlainObject, earlier: PlainObject): Promise<void> {
    const isOfStatus = (entry: PlainObject) => entry.subresource === 'status';
    const entriesOf = (object: PlainObject) =>
      listAt(object, 'metadata', 'managedFields').filter(isPlainObject);
    const managers = entriesOf(earlier).filter((entry) => !isOfStatus(entry));
    if (!managers.some(({ operation }) => operation === 'Apply')) return;
    let live = written;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      // The record of a later writer must stay.
      if (!isSameValue(userContent(live), userContent(written))) return;
      const managedFields = [...managers, ...entriesOf(live).filter(isOfStatus)];
      try {
        await this.#request(
          'replace',
          url,
          editedAt(live, ['metadata'], (metadata) => ({ ...metadata, managedFields })),
        );
        return;
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        if (error.status !== 'Conflict') break;
      }
      live = await this.#request('get', url);
    }
    throw new Refusal('it was written, but its next server-side apply may need --force-conflicts');
  }

  async #delete(change: ObjectChange, onRevision?: (revision: number) => void): Promise<void> {
    const { source } = change.now;
    const { current: before } = await source.revisions();
    const stored = await requireAsJudged(change);
    if (stored.isTerminating) return;
    const { key, modRevision } = stored.keyValue;
    await this.#request('delete', await this.#urlOf(stored, change.now), {
      apiVersion: 'v1',
      kind: 'DeleteOptions',
      // The default for a Job leaves its pods running.
      propagationPolicy: 'Background',
      preconditions: {
        resourceVersion: String(modRevision),
        ...(stored.uid !== '' && { uid: stored.uid }),
      },
      dryRun: onRevision ? [] : ['All'],
    });
    if (onRevision === undefined) return;
    // The answer names no revision. By its precondition, the deletion is the next change of the key.
    const from = Math.max(before, modRevision) + 1;
    const { current: to } = await source.revisions();
    for await (const [first] of from > to
      ? []
      : source.changes({ range: { key, rangeEnd: EMPTY_BYTES }, from, to })) {
      if (first !== undefined) return onRevision(first.keyValue.modRevision);
    }
    throw new ToolError(
      'failed',
      `the API server has accepted a deletion that ${source.name} does not show`,
    );
  }

  /** A copy from a backup has the same UIDs and resourceVersions, but not the same current revision. */
  async #requireSameCluster({ now, current }: ObjectChange): Promise<void> {
    const namespace = await now.get(`${NAMESPACES}/${current.namespace || 'default'}`);
    let reason = 'it does not use this etcd';
    for (const witness of namespace ? [current, namespace] : [current]) {
      const { current: before } = await now.source.revisions();
      const list = await this.#list(witness, now).catch((error: unknown) => {
        if (!(error instanceof Refusal)) throw error;
        reason = error.message;
      });
      if (list === undefined) continue;
      const revision = Number(textAt(list, 'metadata', 'resourceVersion'));
      const isCurrent = before <= revision && revision <= (await now.source.revisions()).current;
      const stored = isCurrent ? await now.get(witness.path, revision) : undefined;
      const { uid, resourceVersion } = objectAt(listAt(list, 'items')[0], 'metadata');
      if (
        stored &&
        resourceVersion === String(stored.keyValue.modRevision) &&
        uid === (stored.uid || uid)
      )
        return;
    }
    throw new ToolError(
      'failed',
      `the API server of the kubeconfig cannot be matched with ${now.source.name}: ${reason}`,
      {
        hint: `check the current-context of the kubeconfig; ${WITHOUT_IT}`,
      },
    );
  }

  /** Unlike the object itself, a list of it has the revision at which it was read. */
  async #list(object: StoredObject, now: Registry): Promise<PlainObject> {
    const url = await this.#urlOf(object, now);
    return this.#request('get', url.replace(/\/([^/]*)$/, '?fieldSelector=metadata.name%3D$1'));
  }

  /** @throws Refusal, ToolError */
  async #urlOf(object: StoredObject, now: Registry): Promise<string> {
    const { resource, namespace, name } = object;
    const plural = resource.replace(/\..*/, '');
    const stored = textAt(servedForm(object, now), 'apiVersion') ?? 'v1';
    const version = (await this.#versions.of(stored, plural))?.split('/', 2);
    if (version === undefined)
      throw new Refusal(
        `the API server serves no version of ${shownText(resource)}; ${WITHOUT_IT}`,
      );
    const place = namespace === '' ? [] : [NAMESPACES, namespace];
    const parts = [version.length === 1 ? 'api' : 'apis', ...version, ...place, plural, name];
    return `/${parts.map(encodeURIComponent).join('/')}`;
  }

  /** @throws Refusal, ToolError */
  async #request(
    verb: 'get' | 'replace' | 'delete',
    url: string,
    body?: PlainObject,
  ): Promise<PlainObject> {
    const args = [
      verb,
      `--raw=${url}`,
      ...(body ? ['--filename=-'] : []),
      ...(verb === 'replace' ? ['--validate=false'] : []),
    ];
    const { failed, stdout, stderr } = await this.#kubectl(args, body && plainJson(body));
    const json = failed ? undefined : readJson(stdout);
    if (json?.fault === undefined && isPlainObject(json?.value)) return json.value;
    const [, status, message] = SERVER_ERROR.exec(stderr) ?? [];
    const text = shownText(
      (message ?? stderr).trim().replace(/\s+/g, ' ').slice(0, MAX_REASON_CHARACTERS),
    );
    // A broken webhook also refuses the change that would repair it.
    const advice = WEBHOOK_ERROR.test(stderr) ? `; if the webhook is broken, ${WITHOUT_IT}` : '';
    if (message !== undefined)
      throw new Refusal(`the API server refuses: ${text}${advice}`, status);
    throw new ToolError(
      'failed',
      `kubectl ${verb} failed: ${failed ? text : 'its answer is no object'}`,
      {
        hint: WITHOUT_IT,
      },
    );
  }
}

async function requireAsJudged({ now, current }: ObjectChange): Promise<StoredObject> {
  const stored = await now.get(current.path);
  if (stored && isSameObjectContent(stored.keyValue, current.keyValue, now.options)) return stored;
  throw new Refusal(WRITTEN_MEANWHILE);
}

/** A field that is known only by its number cannot be named in a request. */
function requireKnownFields(
  stored: StoredObject,
  wanted: StoredObject,
  { options }: Registry,
): void {
  let unknown: string | undefined;
  const onUnknownField = (field: string): void => {
    unknown = field;
  };
  for (const { keyValue } of [stored, wanted])
    decodeValue(keyValue.key, keyValue.value, { ...options, onUnknownField });
  if (unknown === undefined) return;
  const differences = differencesOf(contentOf(stored, options), contentOf(wanted, options));
  if (!differences.some(({ path }) => /(^|\.)\d+\b/.test(path))) return;
  throw new Refusal(
    `it differs in a field that this release of etcdkit does not know; ${WITHOUT_IT}`,
  );
}

/** A field can be changed through another version only if that has it in the same place and form. */
function requireSameFields(wanted: PlainObject, stored: PlainObject, served: PlainObject): void {
  const converted = differencesOf(stored, served).map(({ path }) => path);
  const isWithin = (inner: string, outer: string): boolean =>
    inner.startsWith(outer) && /^(?:$|[.[])/.test(inner.slice(outer.length));
  const field = differencesOf(stored, wanted).find(({ path }) =>
    converted.some((other) => isWithin(path, other) || isWithin(other, path)),
  );
  if (field === undefined) return;
  const version = shownText(textAt(served, 'apiVersion') ?? '');
  throw new Refusal(`${version} has ${shownText(field.path)} in another form; ${WITHOUT_IT}`);
}

/** The server and its webhooks may accept a write, and yet keep a field as it was. */
function requireEffect(live: PlainObject, sent: PlainObject, answer: PlainObject): void {
  const asked = differencesOf(live, sent);
  const left = new Map(differencesOf(answer, sent).map((field) => [field.path, field.before]));
  const kept = asked.filter(
    ({ path, before }) => left.has(path) && isSameValue(left.get(path), before),
  );
  // A field that an earlier release lacked gets its default.
  const field = kept.find(
    ({ path, after }) =>
      kept.length === asked.length || after !== undefined || path.includes('metadata.'),
  );
  if (field) throw new Refusal(`the API server keeps ${shownText(field.path)} as it is`);
}

function differencesOf(one: PlainObject, other: PlainObject) {
  return [...changedFields(userContent(one), userContent(other))];
}

/** Definitions and APIServices are stored in a version that is no longer served. */
function servedForm(object: StoredObject, now: Registry): PlainObject {
  const content = definitionAsV1(contentOf(object, now.options));
  const isOld = content.apiVersion === 'apiregistration.k8s.io/v1beta1';
  return isOld ? { ...content, apiVersion: 'apiregistration.k8s.io/v1' } : content;
}
