import { stringify } from 'yaml';

/* Makes edits of an EncryptionConfiguration, without knowing which of them an API server accepts. */

export interface Edit {
  readonly title: string;
  readonly text: string;
  /** Further flags of the API server. */
  readonly flags?: readonly string[];
}

type Tree = string | number | boolean | null | readonly Tree[] | { readonly [name: string]: Tree };
type Change = readonly [title: string, tree: Tree | undefined];

const TYPE = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
const VALUES: readonly Tree[] = [null, '', 'x', 7, [], {}];
const RESOURCES = ['secrets', 'secrets.', '*.', '*.*', '*.apps', 'deployments.apps'];
const ODD_RESOURCES = [
  ...['*', 'Secrets', 'secrets.*', '*.events.k8s.io', 'events', 'ingresses.extensions'],
  ...['apiserveripinfo', 'serviceipallocations', 'servicenodeportallocations', 'a.b.example'],
];
/** Key names as they are typed, without quotes. */
const SCALARS = '1 0001 089 1.5 1e3 e1 0x1f 2024_01 2024-01-31 1:30 yes n Off true ~ "1" a:b'.split(
  ' ',
);
const KMS_V1 = '--feature-gates=KMSv1=true';

const secretOf = (bytes: number): string => Buffer.alloc(bytes, 0xfb).toString('base64');
const keysOf = (secret: string) => ({ keys: [{ name: 'key1', secret }] });
const AES = { aescbc: keysOf(secretOf(32)) };
const configOf = (providers: readonly Tree[], ...lists: (readonly string[])[]) => ({
  ...TYPE,
  resources: (lists.length > 0 ? lists : [['secrets']]).map((resources) => ({
    resources,
    providers,
  })),
});
const textOf = (tree: Tree | undefined): string =>
  stringify(tree, { aliasDuplicateObjects: false }) ?? '';
const edit = (title: string, tree: Tree | undefined, ...flags: string[]): Edit => ({
  title: [title, ...flags].join(' '),
  text: textOf(tree),
  flags,
});

const merged = (fields: string): string =>
  `${textOf(TYPE)}resources:\n- &first ${JSON.stringify(configOf([AES]).resources[0])}\n- {<<: *first, ${fields}}\n`;

/** Slips that the drill has once passed, and the file that they were made in. */
export const KNOWN_EDITS: readonly Edit[] = [
  edit('none', configOf([AES, { identity: {} }])),
  edit('a first key of 33 bytes', configOf([{ aescbc: keysOf(secretOf(33)) }, AES])),
  edit('two providers in one item', configOf([{ ...AES, identity: {} }])),
  edit('secrets beside *.*', configOf([AES], ['secrets', '*.*'])),
  edit('an unknown field', { ...configOf([AES]), comment: 'rotated' }),
  { title: 'a line with only a tab', text: `${textOf(configOf([AES]))}\t\n` },
  { title: 'JSON with such a line', text: `${JSON.stringify(configOf([AES]))}\n\t\n` },
  { title: 'JSON with a comment', text: `${JSON.stringify(configOf([AES]))}\n# rotated\n` },
  { title: 'a merged field that is set again', text: merged('resources: [pods]') },
  { title: 'a merged field', text: merged('') },
];

/** @param socket a path for the socket of a KMS plugin, which nothing serves */
export function generatedEdits(socket: string): Edit[] {
  // The API server waits for the plugin as long as `timeout` says.
  const kms = { apiVersion: 'v2', name: 'vault', endpoint: `unix://${socket}`, timeout: '10ms' };
  const whole = configOf([AES, { kms }, { identity: {} }]);
  return [
    ...changesOf(whole, '').map(([title, tree]) => edit(title, tree)),
    ...resourceEdits(),
    ...secretEdits(),
    ...kmsEdits(kms, socket),
    ...textEdits(),
  ];
}

/** Removes, replaces, repeats or renames each part of a tree, and adds a field to each map. */
function changesOf(tree: Tree, path: string): Change[] {
  const own: Change[] = [
    [`${path} removed`, undefined],
    ...VALUES.map((value): Change => [`${path} = ${JSON.stringify(value)}`, value]),
  ];
  if (typeof tree !== 'object' || tree === null) return own;
  const entries: [string, Tree][] = Object.entries(tree);
  const isList = Array.isArray(tree);
  const rebuilt = (all: [string, Tree][]): Tree =>
    isList ? all.map(([, value]) => value) : Object.fromEntries(all);
  const inner = entries.flatMap(([name, value], at): Change[] => {
    const using = (...parts: [string, Tree][]) => rebuilt(entries.toSpliced(at, 1, ...parts));
    return [
      isList
        ? [`${path}.${name} repeated`, using([name, value], [name, value])]
        : [`${path}.${name} in capitals`, using([name.toUpperCase(), value])],
      ...changesOf(value, `${path}.${name}`).map(
        ([title, changed]): Change => [
          title,
          changed === undefined ? using() : using([name, changed]),
        ],
      ),
    ];
  });
  const added: Change[] = isList
    ? []
    : [[`${path}.more added`, rebuilt([...entries, ['more', null]])]];
  return [...own, ...added, ...inner];
}

function resourceEdits(): Edit[] {
  const pairs = RESOURCES.flatMap((first) => RESOURCES.map((second) => [first, second] as const));
  return [
    ...ODD_RESOURCES.map((name) => edit(`resource ${name}`, configOf([AES], [name]))),
    ...pairs.flatMap(([first, second]) => [
      edit(`${first} and ${second} in one list`, configOf([AES], [first, second])),
      edit(`${first} and ${second} in two rules`, configOf([AES], [first], [second])),
    ]),
  ];
}

function secretEdits(): Edit[] {
  const sound = secretOf(32);
  const spellings = [
    ...[sound.replace('=', ''), `${sound}=`, `${sound}\n`, `${sound} `, sound.replaceAll('+', '-')],
    `${sound.slice(0, 10)}\r\n${sound.slice(10)}`,
  ];
  return [
    ...['aescbc', 'aesgcm', 'secretbox'].flatMap((name) =>
      [16, 24, 31, 32, 64].map((bytes) =>
        edit(`${name} with ${bytes} bytes`, configOf([{ [name]: keysOf(secretOf(bytes)) }])),
      ),
    ),
    ...spellings.map((secret) =>
      edit(`secret ${JSON.stringify(secret)}`, configOf([{ aescbc: keysOf(secret) }])),
    ),
  ];
}

function kmsEdits(kms: Readonly<Record<string, Tree>>, socket: string): Edit[] {
  const v1 = { ...kms, apiVersion: 'v1' };
  const fields: Record<string, Tree>[] = [
    ...[0, 5, -1, 1.5, '5', 2 ** 31].map((cachesize) => ({ cachesize })),
    ...['0s', '-1s', '10', '0.01s'].map((timeout) => ({ timeout })),
    ...[socket, `unix:${socket}`, `UNIX://${socket}`, `file://${socket}`, 'unix://'].map(
      (endpoint) => ({ endpoint }),
    ),
    { name: 'a:b' },
  ];
  return [
    ...fields.flatMap((field) => [
      edit(`KMS v2 with ${JSON.stringify(field)}`, configOf([{ kms: { ...kms, ...field } }])),
      edit(
        `KMS v1 with ${JSON.stringify(field)}`,
        configOf([{ kms: { ...v1, ...field } }]),
        KMS_V1,
      ),
    ]),
    ...[
      [],
      [KMS_V1],
      [KMS_V1, '--feature-gates=AllAlpha=false'],
      [KMS_V1, '--feature-gates=KMSv1=false'],
      [KMS_V1, '--encryption-provider-config-automatic-reload=true'],
      [KMS_V1, '--encryption-provider-config-automatic-reload=false'],
    ].map((flags) => edit('KMS v1 twice', configOf([{ kms: v1 }, { kms: v1 }]), ...flags)),
  ];
}

function textEdits(): Edit[] {
  const config = configOf([AES, { identity: {} }]);
  const text = textOf(config);
  const lines = text.trimEnd().split('\n');
  const texts = {
    JSON: JSON.stringify(config, undefined, '\t'),
    'the first name of the kind': textOf({ ...config, apiVersion: 'v1', kind: 'EncryptionConfig' }),
    'that name in the group': textOf({ ...config, kind: 'EncryptionConfig' }),
    metadata: textOf({ ...config, metadata: { name: 'keys' } }),
    CRLF: text.replaceAll('\n', '\r\n'),
    'a BOM': `\uFEFF${text}`,
    tabs: text.replaceAll('  ', '\t'),
    'a second document': `---\n${text}---\nmore: 1\n`,
    'a wildcard without quotes': text.replace('secrets', '*.*'),
    'an alias': `${text.replace('providers:', 'providers: &all')}  - {resources: [pods], providers: *all}\n`,
    ...Object.fromEntries(SCALARS.map((name) => [`key name ${name}`, text.replace('key1', name)])),
  };
  const withLine = (at: number, ...others: string[]) =>
    lines.toSpliced(at, 1, ...others).join('\n');
  return [
    ...Object.entries(texts).map(([title, each]) => ({ title, text: each })),
    ...lines.flatMap((line, at) => [
      { title: `line ${at + 1} repeated`, text: withLine(at, line, line) },
      { title: `line ${at + 1} indented`, text: withLine(at, `  ${line}`) },
      { title: `line ${at + 1} outdented`, text: withLine(at, line.replace('  ', '')) },
    ]),
  ];
}
