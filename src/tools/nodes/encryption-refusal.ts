import { parseGoDuration } from '../../base/go-format.js';
import { isPlainList, isPlainObject, type PlainValue } from '../../base/plain-value.js';
import { PROVIDERS } from '../decoding/decryption-keys.js';
import { listAt, objectAt, textAt, valueAt } from '../decoding/object-fields.js';
import type { ConfigText } from '../pods/config-text.js';
import type { ApiServer } from '../pods/node-layout.js';

/*
 * Says why an API server exits when it reads an EncryptionConfiguration. A running one does not notice
 * an edit, so a slip shows only at its next start, such as that after a restore.
 * `test/interop/node-settings` compares these rules with the real program. A reason quotes nothing from
 * the file: a key may have slipped into any place of it.
 */

/** The minor releases of Kubernetes that began to refuse unknown and repeated fields, and KMS v1. */
const STRICT_SINCE = 31;
const KMS_V1_GATED_SINCE = 29;
const TYPES = ['apiserver.config.k8s.io/v1 EncryptionConfiguration', 'v1 EncryptionConfig'];
/** Go's decoder demands the padding, and skips only line breaks. */
const BASE64 = /^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;
const FALSE = /^(0|f|false)$/i;
const WITHOUT_API = ['apiserveripinfo', 'serviceipallocations', 'servicenodeportallocations'];
const UNSTORED_GROUPS = ['events.k8s.io', 'extensions'];

type Shape = 'text' | 'integer' | readonly [Shape] | { readonly [field: string]: Shape };

const KEYS: Shape = { keys: [{ name: 'text', secret: 'text' }] };
const PROVIDER = {
  aescbc: KEYS,
  aesgcm: KEYS,
  secretbox: KEYS,
  identity: {},
  kms: {
    apiVersion: 'text',
    name: 'text',
    cachesize: 'integer',
    endpoint: 'text',
    timeout: 'text',
  },
} satisfies Shape;
const CONFIGURATION: Shape = {
  apiVersion: 'text',
  kind: 'text',
  resources: [{ resources: ['text'], providers: [PROVIDER] }],
};

export interface Refusal {
  readonly reason: string;
  /** False if it depends on a release or a flag that is not known. */
  readonly isCertain: boolean;
}

/** What the walk through a file yields: a reason that always holds, or a refusal. */
type Finding = string | Refusal;

export function refusalOf(file: ConfigText, server: ApiServer = {}): Refusal | undefined {
  let doubtful: Refusal | undefined;
  for (const finding of findings(file, server)) {
    const refusal = typeof finding === 'string' ? { reason: finding, isCertain: true } : finding;
    if (refusal.isCertain) return refusal;
    doubtful ??= refusal;
  }
  return doubtful;
}

/** Each step relies on the earlier ones, because the first certain finding ends the walk. */
function* findings(file: ConfigText, server: ApiServer): Generator<Finding> {
  const { objectRefusal, repetition, typed: config } = file;
  if (objectRefusal !== undefined) yield objectRefusal;
  if (repetition !== undefined) yield* ifStrict(repetition, server);
  if (!TYPES.includes(`${textAt(config, 'apiVersion')} ${textAt(config, 'kind')}`))
    yield 'it needs the apiVersion apiserver.config.k8s.io/v1 and the kind EncryptionConfiguration';
  yield* shapeFindings(config, CONFIGURATION, '', server);
  const wildcardGroups = new Set<string>();
  const kmsNames = new Set<string>();
  for (const [rule, path] of yield* itemsOf(config, 'resources', '')) {
    yield* resourceFindings(yield* itemsOf(rule, 'resources', `${path}.`), wildcardGroups);
    for (const [item, where] of yield* itemsOf(rule, 'providers', `${path}.`)) {
      const names = Object.keys(PROVIDER).filter((each) => isPlainObject(valueAt(item, each)));
      const [name = ''] = names;
      if (names.length === 0) yield `${where} has no provider, such as identity: {}`;
      if (names.length > 1)
        yield `${where} has ${names.join(' and ')}, but each needs its own item`;
      const provider = objectAt(item, name);
      if (name === 'kms') yield* kmsFindings(provider, `${where}.kms`, kmsNames, server);
      else if (name !== 'identity') yield* keyFindings(provider, name, `${where}.${name}.`);
    }
  }
}

function* shapeFindings(
  value: PlainValue,
  shape: Shape,
  path: string,
  server: ApiServer,
): Generator<Finding> {
  if (value === null) return;
  if (shape === 'text') {
    if (typeof value !== 'string')
      yield `${path} must be a text; a number or a boolean needs quotes`;
  } else if (shape === 'integer') {
    if (typeof value !== 'number' || (value | 0) !== value) yield `${path} must be an integer`;
  } else if (Array.isArray(shape)) {
    if (!isPlainList(value)) return yield `${path} must be a list`;
    for (const [at, item] of value.entries())
      yield* shapeFindings(item, shape[0], `${path}[${at}]`, server);
  } else {
    if (!isPlainObject(value)) return yield `${path} must be a map`;
    const fields = new Map<string, Shape>(Object.entries(shape));
    for (const [name, field] of Object.entries(value)) {
      const inner = fields.get(name);
      if (inner !== undefined) {
        yield* shapeFindings(field, inner, path ? `${path}.${name}` : name, server);
      } else {
        const known = fields.size > 0 ? ` other than ${[...fields.keys()].join(', ')}` : '';
        yield* ifStrict(`${path || 'it'} has a field${known}`, server);
      }
    }
  }
}

function* ifStrict(slip: string, { minor }: ApiServer): Generator<Finding> {
  if ((minor ?? STRICT_SINCE) < STRICT_SINCE) return;
  yield {
    reason: `${slip}, which Kubernetes refuses since 1.${STRICT_SINCE}`,
    isCertain: minor !== undefined,
  };
}

type Item = readonly [value: PlainValue, path: string];

/** Returns the items of a list that must have some. */
function* itemsOf(parent: PlainValue, name: string, path: string): Generator<Finding, Item[]> {
  const items = listAt(parent, name);
  if (items.length === 0) yield `${path}${name} must not be empty`;
  return items.map((item, at) => [item, `${path}${name}[${at}]`]);
}

/** @param wildcardGroups those for which an earlier rule has `*`. This adds the rule's own */
function* resourceFindings(
  items: readonly Item[],
  wildcardGroups: Set<string>,
): Generator<Finding> {
  const [names, groups] = [new Set<string>(), new Set<string>()];
  for (const [item, path] of items) {
    const name = String(item ?? '');
    const [plural = '', ...rest] = name.split('.');
    const group = rest.join('.');
    if (name !== name.toLowerCase()) yield `${path} has a capital letter`;
    if (name === '*') yield `${path} must be *. for the core group, or *.* for all groups`;
    if (WITHOUT_API.includes(name)) yield `${path} has no API, and cannot be encrypted`;
    if (UNSTORED_GROUPS.includes(group)) yield `${path} is of a group in which nothing is stored`;
    if (group === '*' && plural !== '*') yield `${path} names one resource in all groups`;
    if (names.has(`${plural}.${group}`)) yield `${path} is listed twice`;
    if (wildcardGroups.has(group) || wildcardGroups.has('*'))
      yield `${path} follows a wildcard that covers it`;
    if (plural === '*' && (group === '*' ? groups.size > 0 : groups.has(group)))
      yield `${path} covers another resource of the same list`;
    if (plural === '*') wildcardGroups.add(group);
    names.add(`${plural}.${group}`);
    groups.add(group);
  }
}

function* keyFindings(provider: PlainValue, name: string, path: string): Generator<Finding> {
  const { keyBytes } = PROVIDERS[name as keyof typeof PROVIDERS];
  for (const [key, where] of yield* itemsOf(provider, 'keys', path)) {
    if (!textAt(key, 'name')) yield `${where} needs a name`;
    const secret = (textAt(key, 'secret') ?? '').replace(/[\r\n]/g, '');
    if (!BASE64.test(secret) || !keyBytes.includes(Buffer.byteLength(secret, 'base64')))
      yield `${where}.secret must be ${keyBytes.join(' or ')} bytes in base64`;
  }
}

/** @param earlierNames those of the KMS providers before it. This adds its own */
function* kmsFindings(
  kms: PlainValue,
  path: string,
  earlierNames: Set<string>,
  { minor, flags }: ApiServer,
): Generator<Finding> {
  const [name = '', version] = [textAt(kms, 'name'), textAt(kms, 'apiVersion') || 'v1'];
  const cacheSize = valueAt(kms, 'cachesize') ?? undefined;
  const isV1 = version === 'v1';
  if (!isV1 && version !== 'v2') yield `${path}.apiVersion must be v1 or v2`;
  if (name === '') yield `${path} needs a name`;
  if (!isV1 && name.includes(':')) yield `${path}.name must not have a colon`;
  const reload = flags?.get('encryption-provider-config-automatic-reload');
  const reloads = reload !== undefined && !FALSE.test(reload);
  if (earlierNames.has(name) && (!isV1 || reloads))
    yield `${path}.name is that of another provider`;
  earlierNames.add(name);
  if (!/^unix:\/./i.test(textAt(kms, 'endpoint') ?? ''))
    yield `${path}.endpoint must be unix:///PATH`;
  if (!isPositiveDuration(textAt(kms, 'timeout') ?? '3s'))
    yield `${path}.timeout must be a positive duration, such as 3s`;
  if (isV1 && cacheSize === 0) yield `${path}.cachesize must not be 0`;
  if (!isV1 && cacheSize !== undefined) yield `${path}.cachesize is only for KMS v1`;
  const gate = /.*\bKMSv1 *= *(\w+)/.exec(flags?.get('feature-gates') ?? '')?.[1];
  const hasGate = gate !== undefined && !FALSE.test(gate);
  if (isV1 && !hasGate && (minor ?? KMS_V1_GATED_SINCE) >= KMS_V1_GATED_SINCE)
    yield {
      reason: `${path} needs apiVersion: v2, or since Kubernetes 1.${KMS_V1_GATED_SINCE} --feature-gates=KMSv1=true`,
      isCertain: minor !== undefined && flags !== undefined,
    };
}

function isPositiveDuration(text: string): boolean {
  try {
    return parseGoDuration(text) > 0;
  } catch {
    // Its only error says that the text is no duration.
    return false;
  }
}
