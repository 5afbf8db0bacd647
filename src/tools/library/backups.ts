import { type OperationOptions, runStep } from '../../base/operation.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { ToolError } from '../../base/tool-error.js';
import { unknownOptions } from '../../base/unknown-options.js';
import { Client, type ClientOptions } from '../../client/client.js';
import { isPlain, withTlsFiles } from '../../client/tls-files.js';
import { COMPRESSIONS, DEFAULT_COMPRESSION } from '../archives/compression-kind.js';
import { type BackupSettings, backUp, MissingEncryptionError } from '../backup/making/back-up.js';
import { checkBackups } from '../backup/restore/check-backups.js';
import { encryptionKeys } from '../encryption/encryption-keys.js';
import { chooseMember, type SnapshotSource } from '../files/snapshots/snapshot-source.js';
import { type BackupAccess, deadlines, exportedError, keysOf } from './access.js';

/*
 * The functions of the public API `etcdkit/tools` that make and verify backups. They run the same
 * operations as `backup run` and `backup verify`.
 */

const ENCRYPTION_ADVICE = 'give recipients or a passphrase, or set withoutEncryption';

export interface BackupOptions extends OperationOptions, Pick<BackupAccess, 'onNotice'> {
  /** Default: zstd. gzip is slower. */
  readonly compression?: 'gzip' | 'zstd' | undefined;
  /** Encrypts the backup for these age recipients or public SSH keys. */
  readonly recipients?: readonly string[] | undefined;
  /** Encrypts the backup with this passphrase instead. */
  readonly passphrase?: string | undefined;
  /**
   * Asks for an unencrypted backup. Without it and without a key, the backup is refused if the latest
   * one in the store is encrypted, or if `recipients` or `passphrase` is present but undefined.
   */
  readonly withoutEncryption?: boolean | undefined;
  /** Accepts that the cluster has keys of the v2 API, which no snapshot includes. */
  readonly withoutV2Keys?: boolean | undefined;
}

const BACKUP_OPTIONS: readonly (keyof BackupOptions)[] = [
  'compression',
  'recipients',
  'passphrase',
  'withoutEncryption',
  'withoutV2Keys',
  'signal',
  'onProgress',
  'onNotice',
];

export interface Backup {
  readonly name: string;
  /** The path or URL of the backup's file. */
  readonly location: string;
  readonly revision: number;
  readonly keys: number;
}

/**
 * Makes a backup of a cluster. The snapshot comes from the first endpoint that is up to date. If
 * the endpoints belong to several clusters, the cluster that most of them serve is backed up. A
 * failure leaves no incomplete backup behind. After a ShortfallError the backup is stored, but is
 * doubtful or lacks the cluster's v2 keys.
 * @param to a directory, or an `s3://`, `az://` or `gs://` URL
 * @throws ToolError, RpcError
 */
export async function makeBackup(
  cluster: ClientOptions,
  to: string,
  options: BackupOptions = {},
): Promise<Backup> {
  const { recipients, passphrase, onNotice, signal = new AbortController().signal } = options;
  // An empty value usually comes from an environment variable that is not set. It is refused, so
  // that the backup is not silently left unencrypted or put in the wrong place.
  if (to === '' || passphrase === '' || recipients?.length === 0 || (recipients && passphrase)) {
    const message =
      'a backup needs a location; to encrypt it, give either recipients or a passphrase';
    throw new ToolError('invalid-argument', message);
  }
  const { compression = DEFAULT_COMPRESSION } = options;
  if (!COMPRESSIONS.includes(compression)) {
    throw new ToolError('invalid-argument', `the compression must be ${COMPRESSIONS.join(' or ')}`);
  }
  const { withoutEncryption = false } = options;
  const hasKey = Boolean(passphrase || recipients);
  if (hasKey && withoutEncryption) {
    const message = 'withoutEncryption cannot be used with recipients or a passphrase';
    throw new ToolError('invalid-argument', message);
  }
  // Without a key, an unknown option may be the key under a wrong name.
  const [unknown] = unknownOptions('makeBackup has no option', options, BACKUP_OPTIONS);
  if (unknown !== undefined && !hasKey && !withoutEncryption) throw new TypeError(unknown);
  const unset = ['passphrase', 'recipients'].find((name) => name in options);
  if (unset !== undefined && !hasKey && !withoutEncryption) {
    const message = `the option ${unset} has no value; ${ENCRYPTION_ADVICE}`;
    throw new ToolError('invalid-argument', message);
  }
  const clients: Client[] = [];
  const source = async (): Promise<SnapshotSource> => {
    const given = cluster.endpoints;
    const endpoints = typeof given === 'string' ? given.split(',') : given;
    // The files are opened once for all members, because they may be pipes.
    const secure = endpoints.find((endpoint) => !isPlain(endpoint));
    const { tls } = withTlsFiles({ ...cluster, endpoints: secure ?? endpoints });
    const choice = await chooseMember({
      endpoints,
      async connect(endpoint) {
        const client = new Client({ ...cluster, tls, endpoints: [endpoint] });
        clients.push(client);
        return client;
      },
      callOptions: deadlines(cluster, signal),
      clock: nodeClock,
      http: { tls, environment: cluster.environment ?? {} },
    });
    if ('source' in choice) return choice.source;
    throw choice.failures[0]?.error ?? new ToolError('invalid-argument', 'there are no endpoints');
  };
  const close = (): void => {
    for (const client of clients) client.close();
  };
  const onWarning = (warning: string): void => onNotice?.(`Warning: ${warning}`);
  const given = {
    recipients: recipients ?? [],
    passphrase: passphrase ?? undefined,
    recipientsFile: '',
    passphraseFile: '',
  };
  const settings: BackupSettings = {
    location: to,
    readKeys: () => encryptionKeys(nodeFs, given),
    withoutEncryption,
    compression,
    withoutV2Keys: options.withoutV2Keys,
    environment: nodeEnvironment,
  };
  try {
    const { name, location, revision, keys } = await backUp(settings, {
      origin: { open: source, close },
      metricsFile: '',
      abortable: (steps) => steps(signal),
      withProgress: (work) => runStep('fetching snapshot', options, work),
      onEvent: (event) => event.kind === 'warning' && onWarning(event.warning),
      onProblem: onWarning,
    });
    return { name, location, revision, keys };
  } catch (error) {
    // The hint of the error names flags.
    if (error instanceof MissingEncryptionError)
      throw new ToolError(error.kind, `${error.message}; ${ENCRYPTION_ADVICE}`);
    throw exportedError(error, signal);
  }
}

/**
 * Checks a file, or the latest backup of a directory or bucket, with the changes stored after it.
 * The result is written into the backup's manifest.
 * @returns the backup's name, and the last revision that it can restore
 * @throws ToolError unless the backup is sound; its kind is `invalid-input` if a key is missing
 */
export async function verifyBackup(
  location: string,
  options: BackupAccess = {},
): Promise<Pick<Backup, 'name' | 'revision'>> {
  const { signal, onProgress, onNotice } = options;
  let sound = { name: location, revision: 0 };
  let failure: ToolError | undefined;
  try {
    if (location === '') throw new ToolError('invalid-argument', 'the location is empty');
    const settings = { keys: keysOf(options), signal, onProgress, onNotice };
    for await (const check of checkBackups(location, settings)) {
      // The check `window` is about the period that the whole store covers. It says nothing about
      // whether this backup is sound.
      if (check.part === 'window') continue;
      if (check.part === 'reset') {
        failure ??= new ToolError('failed', check.problem);
        continue;
      }
      const subject = `the backup ${check.name}`;
      if (check.state === 'refused') {
        failure = new ToolError('io', check.problem);
      } else if (check.state === 'damaged') {
        failure = new ToolError('failed', `${subject} is damaged: ${check.problem}`);
      } else if (check.state === 'doubtful') {
        const message = `${subject} is doubtful, and may have wrong data: ${check.problem}`;
        failure = new ToolError('failed', message);
      } else if (check.state === 'failed') {
        failure = new ToolError('failed', `${subject} has failed its last drill: ${check.problem}`);
      } else if (check.state !== 'sound') {
        failure = new ToolError('invalid-input', `${subject} cannot be read: ${check.problem}`);
      } else if ('revision' in check && check.revision >= sound.revision) {
        sound = { name: check.name, revision: check.revision };
      }
    }
  } catch (error) {
    throw exportedError(error, signal);
  }
  if (failure !== undefined) throw failure;
  return sound;
}
