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
import { changedFields, type FieldDifference } from '../../read/changed-fields.js';
import { definitionAsV1 } from '../manifests/definition-version.js';
import { editedAt, withMembers } from '../manifests/edit-object.js';
import { withPresentState } from './object-update.js';
import type { Registry } from './registry.js';
import { ServedVersions } from './served-versions.js';
import {
  contentOf,
  isSameObjectContent,
  isSecretOrConfigMap,
  NAMESPACES,
  type StoredObject,
} from './stored-object.js';

/*
 * Updates and deletes existing Kubernetes objects through the API server, by running `kubectl`.
 * A write to etcd would skip validation, webhooks and finalizers, so the commands that change
 * objects go this way whenever the user has a kubeconfig.
 */

/** How often a write is tried while controllers keep changing the object's status. */
const MAX_ATTEMPTS = 10;
const MAX_REASON_CHARACTERS = 400;
/**
 * Matches kubectl's error output if the server has answered with a refusal, and not if kubectl
 * could not reach the server. Captures the status, such as `Conflict`, and the message.
 */
const SERVER_ERROR =
  /^(?:Error from server(?: \((\w+)\))?: |(?=The .* is invalid|error: .* is invalid))(.*)/ms;
/** How an API server says that a webhook has refused a request, or has not answered. */
const WEBHOOK_ERROR = /failed calling webhook|admission webhook .* denied the request/s;
/**
 * The name under which our writes appear in `managedFields`. It begins with `kubectl` so that
 * `history` and `revert` count such a write as a person's, and not as a controller's.
 */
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
  /**
   * The object as the cluster had it when the change was planned. The change is refused if more
   * than its status differs by now.
   */
  readonly current: StoredObject;
  /** The version that the object is to get, or undefined to delete the object. */
  readonly wanted: StoredObject | undefined;
}

/** One change cannot be made. Unlike a ToolError, this does not end the command. */
class Refusal extends Error {
  /** The reason code of Kubernetes, such as `Conflict` or `NotFound`. */
  readonly status: string | undefined;

  constructor(message: string, status?: string) {
    super(message);
    this.status = status;
  }
}

/**
 * Whether a change can be sent to an API server. The server must be able to read the present value,
 * and an update must keep the object's UID. If we cannot decrypt the value, we do not know its UID.
 * Then only a deletion can be sent, and only of a Secret or a ConfigMap.
 */
export function canAskApiServer({ current, wanted }: Omit<ObjectChange, 'now'>): boolean {
  if (current.fault !== undefined) return false;
  if (wanted === undefined) return current.uid !== '' || isSecretOrConfigMap(current);
  return current.uid !== '' && wanted.uid === current.uid;
}

/**
 * Updates and deletes objects through an API server, so that its validation, webhooks and
 * finalizers apply.
 */
export class ApiServer {
  /** The flags that aim a suggested `kubectl` or `helm` command at this server. */
  readonly flags: readonly string[];
  readonly #kubectl: Kubectl;
  /** The check that this server uses our etcd. It runs once for each registry prefix. */
  readonly #checks = new Map<string, Promise<void>>();
  /** The results of dry runs, by the wanted version, or by the object to delete. */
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

  /**
   * Makes the change, and returns why it is refused, if it is.
   * @param onRevision is told the revision of each write. Undefined makes this a dry run.
   * @throws ToolError if the server cannot be reached, or uses another etcd
   */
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

  /**
   * Fetches the server's version of the object, merges into it the differences between the stored
   * and the wanted version, and sends the result back.
   */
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
    // The request starts from the server's own version, because that has the fields and defaults
    // that this release of etcdkit does not know.
    const base = present.apiVersion === earlier.apiVersion ? present : live;
    if (base.apiVersion !== live.apiVersion) requireSameFields(earlier, base, live);
    const fields = objectAt(mergeValues([withPresentState(earlier, base), base, live]).value);
    const merged = withMembers(fields, { apiVersion: live.apiVersion });
    // The UID and the resourceVersion make the update conditional.
    const members = { uid: stored.uid, resourceVersion, managedFields: undefined };
    const body = editedAt(merged, ['metadata'], (metadata) => withMembers(metadata, members));
    const query = `?fieldManager=${FIELD_MANAGER}&fieldValidation=Strict${onRevision ? '' : '&dryRun=All'}`;
    const answer = await this.#request('replace', url + query, body);
    const revision = Number(textAt(answer, 'metadata', 'resourceVersion'));
    if (revision > stored.keyValue.modRevision) onRevision?.(revision);
    requireEffect(live, body, answer);
    if (onRevision) await this.#returnFields(url + query, answer, earlier);
  }

  /**
   * Restores the `managedFields` of the earlier version. Our update has made etcdkit the manager of
   * the fields that it changed, so the next server-side apply, such as an upgrade by Helm 4, would
   * fail with a conflict.
   */
  async #returnFields(url: string, written: PlainObject, earlier: PlainObject): Promise<void> {
    const isOfStatus = (entry: PlainObject) => entry.subresource === 'status';
    const entriesOf = (object: PlainObject) =>
      listAt(object, 'metadata', 'managedFields').filter(isPlainObject);
    const managers = entriesOf(earlier).filter((entry) => !isOfStatus(entry));
    if (!managers.some(({ operation }) => operation === 'Apply')) return;
    let live = written;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      // If somebody has changed the object after us, their entry in `managedFields` must stay.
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
      // With the default policy, the deletion of a Job would leave its pods running.
      propagationPolicy: 'Background',
      preconditions: {
        resourceVersion: String(modRevision),
        ...(stored.uid !== '' && { uid: stored.uid }),
      },
      dryRun: onRevision ? [] : ['All'],
    });
    if (onRevision === undefined) return;
    // The server's answer does not name the revision of the deletion. The precondition guarantees
    // that the deletion is the next change of the key, so it is looked up in the history.
    const from = Math.max(before, modRevision) + 1;
    const { current: to } = await source.revisions();
    const range = { key, rangeEnd: EMPTY_BYTES };
    if (from <= to) {
      for await (const [first] of source.changes({ range, from, to })) {
        if (first !== undefined) return onRevision(first.keyValue.modRevision);
      }
    }
    throw new ToolError(
      'failed',
      `the API server has accepted a deletion that ${source.name} does not show`,
    );
  }

  /**
   * Makes sure that the kubeconfig's API server stores its objects in the etcd that we read, and
   * not in another cluster. Equal UIDs and resourceVersions do not prove that, because a cluster
   * that was restored from a backup has them too. So the revision at which the server lists an
   * object must also be the current revision of our etcd.
   */
  async #requireSameCluster({ now, current }: ObjectChange): Promise<void> {
    const namespace = await now.get(`${NAMESPACES}/${current.namespace || 'default'}`);
    let reason = 'it does not use this etcd';
    // The test is made with the object itself. If the server refuses to list that, or the answer
    // does not match, it is repeated with the object's namespace.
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

  /**
   * Requests a list that holds just one object. A list states the revision at which it was read,
   * which the answer for a single object does not.
   */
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
    // A broken webhook may refuse the very change that would repair it, so name the way around it.
    const advice = WEBHOOK_ERROR.test(stderr) ? `; if the webhook is broken, ${WITHOUT_IT}` : '';
    if (message !== undefined)
      throw new Refusal(`the API server refuses: ${text}${advice}`, status);
    throw new ToolError(
      'failed',
      `kubectl ${verb} failed: ${failed ? text : 'its answer is not an object'}`,
      {
        hint: WITHOUT_IT,
      },
    );
  }
}

/** Reads the object again, and refuses if more than its status has changed since the plan. */
async function requireAsJudged({ now, current }: ObjectChange): Promise<StoredObject> {
  const stored = await now.get(current.path);
  if (stored && isSameObjectContent(stored.keyValue, current.keyValue, now.options)) return stored;
  throw new Refusal(WRITTEN_MEANWHILE);
}

/**
 * Refuses if the two versions differ in a protobuf field that our schema lacks. Such a field is
 * known only by its number, so a request in JSON cannot name it.
 */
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

/**
 * Refuses an update through another API version than the stored one, if the conversion between the
 * two moves or reshapes a field that the update changes.
 */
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

/**
 * Refuses if the server's answer still has the old value of a field that we have changed. The
 * server and its webhooks may accept a write, and yet keep a field as it was.
 */
function requireEffect(live: PlainObject, sent: PlainObject, answer: PlainObject): void {
  const asked = differencesOf(live, sent);
  const left = new Map(differencesOf(answer, sent).map((field) => [field.path, field.before]));
  const kept = asked.filter(
    ({ path, before }) => left.has(path) && isSameValue(left.get(path), before),
  );
  // A field that we remove may come back with its default, because the earlier version may be from
  // a release of Kubernetes that lacked the field. That is accepted outside the metadata, as long
  // as some other part of the update has taken effect.
  const field = kept.find(
    ({ path, after }) =>
      kept.length === asked.length || after !== undefined || path.includes('metadata.'),
  );
  if (field) throw new Refusal(`the API server keeps ${shownText(field.path)} as it is`);
}

/**
 * Returns paths that can be compared with those of another pair of versions: an inserted or removed
 * item is named field by field, and one that has shifted only by its index in `one`.
 */
function differencesOf(one: PlainObject, other: PlainObject): FieldDifference[] {
  return [...changedFields(userContent(one), userContent(other))].flatMap(
    ({ path, before, after }) => [...changedFields(before, after, path.replace(/->\d+\]/g, ']'))],
  );
}

/**
 * Returns an object in the form in which it is requested from the server. CustomResourceDefinitions
 * and APIServices are stored as v1beta1, which is no longer served, so they are converted to v1.
 */
function servedForm(object: StoredObject, now: Registry): PlainObject {
  const content = definitionAsV1(contentOf(object, now.options));
  const isOld = content.apiVersion === 'apiregistration.k8s.io/v1beta1';
  return isOld ? { ...content, apiVersion: 'apiregistration.k8s.io/v1' } : content;
}
