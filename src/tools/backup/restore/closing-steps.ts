import { posix } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import { isFile } from '../../../base/platform/files/path-kinds.js';
import { shellWord } from '../../../base/shell-word.js';
import { recipientOf } from '../../encryption/encryption-keys.js';
import { BACKUP_PROGRAM } from '../../nodes/needs/services.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { staticPodFlag } from './node-plan.js';
import { type FinishedRestore, step } from './node-steps.js';

/* The last steps of a node's restore. Without them it keeps the private key, and has no backup. */

export async function closingSteps(restore: FinishedRestore): Promise<string[]> {
  return [...keyRemoval(restore), ...(await backupStart(restore))];
}

function keyRemoval({ keyFlags, files }: FinishedRestore): string[] {
  const isNeeded = (path: string): boolean =>
    files?.node?.needs.some((need) => need.path === posix.resolve(path)) === true;
  // A pipe has left nothing behind.
  const paths = keyFlags
    .map((flag) => flag.replace(/^[^=]*=/, ''))
    .filter((path) => isFile(path) && !/^\/(dev|proc)\//.test(path) && !isNeeded(path));
  if (paths.length === 0) return [];
  const text = 'Make sure that you have the private key elsewhere, and remove it from each node:';
  return [
    step(text, [`rm ${paths.map((path) => shellWord(path.replace(/^-/, './-'))).join(' ')}`]),
  ];
}

async function backupStart(restore: FinishedRestore): Promise<string[]> {
  const { files, backup, pod, location } = restore;
  const services = files?.node?.programs.filter(({ name }) => name === BACKUP_PROGRAM) ?? [];
  const units = services.map(({ unit = '', source }) =>
    files?.tree.has(source.replace(/service$/, 'timer')) ? unit.replace(/service$/, 'timer') : unit,
  );
  if (units.length > 0) {
    const text = 'On each node, start the backup again. Its settings are those that it had:';
    return [step(text, [`systemctl enable --now ${units.map(shellWord).join(' ')}`])];
  }
  const text = 'On each node, start the backup again, with the same key and store.';
  const encryption = await encryptionFlags(restore);
  if (pod === undefined || !backup.isChosen || encryption === undefined) return [text];
  const included = encryption.length === 0 ? [] : ['--include-control-plane'];
  const words = [`--to=${location}`, ...included, ...encryption];
  return [
    step(`${text} Until its service or schedule is set up, this makes one:`, [
      etcdkitLine(['backup', 'run', staticPodFlag(pod.member), ...words]),
    ]),
  ];
}

/** Returns the flags that encrypt a backup like the restored one; undefined if they are unknown. */
async function encryptionFlags({
  backup,
  decryptionKeys,
}: FinishedRestore): Promise<string[] | undefined> {
  const { manifest, stored } = backup;
  if (manifest === undefined || stored === undefined) return undefined;
  if (!manifest.file.encodings.includes('age')) return [];
  const flags: string[] = [];
  for (const identity of (await decryptionKeys?.())?.identities ?? []) {
    const trial = new KeyTrial(stored.store, { identities: [identity], passphrase: undefined });
    if (await trial.opens(manifest)) flags.push(`--recipient=${await recipientOf(identity)}`);
  }
  return flags.length > 0 ? flags : undefined;
}
