import { existsSync } from 'node:fs';
import type { Flags } from '../../base/flags/declaration.js';
import { withoutPrivateKeys } from '../../base/private-keys.js';
import { ToolError } from '../../base/tool-error.js';
import { KUBEADM_MANIFESTS } from '../../tools/pods/node-layout.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { isBackupName } from '../../tools/stores/file-names.js';
import { isAmongStores, splitBackupName } from '../../tools/stores/locations.js';
import type { ParsedArguments } from '../args/flag-set.js';
import type { Context } from '../connection/contexts-file.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/*
 * The backup commands take the store and its key from a context, unless the command line names
 * them. No session is opened for that, because the cluster and its certificates may be gone.
 */

/**
 * Returns the settings of the context that the command line names; none if it names no context.
 * @throws CommandFailure
 */
export async function contextOf(
  { flags, given }: ParsedArguments<Flags>,
  { environment }: Terminal,
): Promise<Context> {
  const clusters = [flags.endpoints, environment.ETCDCTL_ENDPOINTS, flags.to];
  const name = given.has('context')
    ? String(flags.context)
    : clusters.map((each) => contextNameIn(String(each))).find(Boolean);
  if (name === undefined) return {};
  const { ContextsFile } = await import('../connection/contexts-file.js');
  return new ContextsFile({ values: flags, given }, environment).get(name);
}

function storesOf({ backups }: Context): readonly string[] {
  return Array.isArray(backups) ? backups : [];
}

/**
 * Returns the context's store, or '' if it has none.
 * @throws CommandFailure if it has several
 */
export function onlyStoreOf(context: Context, flag: string): string {
  const [store = '', ...others] = storesOf(context);
  if (others.length === 0) return store;
  const hint = '"etcdkit context list -w json" shows them';
  throw badArguments(
    `the context has ${others.length + 1} backup stores: choose one with ${flag}`,
    { hint },
  );
}

/** Whether a context is read-only and names a store, whose backups must then not be removed. */
export async function protectsStore(context: Context, location: string): Promise<boolean> {
  if (context['read-only'] !== true) return false;
  const store = (await splitBackupName(location))?.store ?? location;
  return isAmongStores(store, storesOf(context));
}

const READ_ONLY_HINT =
  'To remove backups, use a context that may write, or name the store without a context.';

export function readOnlyRefusal(): ToolError {
  const message = 'the context is read-only, so no backup is removed through it';
  return new ToolError('failed', message, { hint: READ_ONLY_HINT });
}

/** Returns the context's key files as the values of `--identity` and `--passphrase-file`. */
export function keyFilesOf(context: Context): { identity: string[]; 'passphrase-file': string } {
  return {
    identity: context.identity === undefined ? [] : [String(context.identity)],
    'passphrase-file': String(context['passphrase-file'] ?? ''),
  };
}

/**
 * For a command that reads a store: fills in `--from`, `--identity` and `--passphrase-file`.
 * @throws CommandFailure
 */
export function withContext<Input extends ParsedArguments<Flags>>(
  input: Input,
  context: Context,
  terminal: Terminal,
): Input {
  const { flags, given, positionals, switches } = input;
  // The last argument before `--prefix` is a key.
  const [first] = switches.has('prefix') ? positionals.slice(0, -1) : positionals;
  const namesStore =
    given.has('from') || (first !== undefined && (!isBackupName(first) || existsSync(first)));
  const needsKey = 'identity' in flags && !given.has('identity') && !given.has('passphrase-file');
  const added = {
    ...(!namesStore && 'from' in flags && { from: onlyStoreOf(context, '--from') }),
    ...(needsKey && keyFilesOf(withoutMissingKeys(context, terminal))),
  };
  return { ...input, flags: { ...flags, ...added } };
}

/** A private key is often kept off the machine, and an unencrypted backup opens without it. */
function withoutMissingKeys(context: Context, terminal: Terminal): Context {
  const present = { ...context };
  for (const setting of ['identity', 'passphrase-file']) {
    if (!(setting in context) || existsSync(String(context[setting]))) continue;
    const path = withoutPrivateKeys(String(context[setting]));
    terminal.error(`Warning: the context's ${setting}, ${path}, is not found\n`);
    delete present[setting];
  }
  return present;
}

/** Returns the path that `--kubeadm` or `--static-pod` stands for, in flags or in a context. */
export function staticPodsOf(settings: Readonly<Record<string, unknown>>): string | undefined {
  if (settings['static-pod']) return String(settings['static-pod']);
  return settings.kubeadm ? KUBEADM_MANIFESTS : undefined;
}
