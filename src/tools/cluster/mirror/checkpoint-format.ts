import { quoteGo } from '../../../base/go-format.js';
import { parseJson } from '../../../base/plain-value.js';
import type { Change } from '../../../client/seen-history.js';
import { MirrorError } from './errors.js';
import { POSITION_STATES, type Position } from './position.js';
import type { Sides } from './sides.js';

/*
 * The stored form of a mirror's checkpoint (`checkpoint.ts`), which later releases must be able to
 * read. Besides the revision up to which the source is copied (`position.ts`), it records the
 * mirror's prefixes and whether leases are copied, so that a mirror with other settings does not
 * resume from it.
 */

/** Version of the format. A reader refuses any other version. */
const FORMAT = 1;

type Settings = Pick<Sides, 'keys' | 'withLeases'>;
type Fields = Readonly<Record<string, unknown>>;

/**
 * Returns the value of the checkpoint key, which is JSON.
 * @param writer a text that is unique to this write, so that the mirror can tell its own value from
 *   that of another mirror at the same position
 */
export function encodeCheckpoint(settings: Settings, position: Position, writer: string): Buffer {
  const { clusterId, revision, state, keyCount, lastChange } = position;
  const fields = {
    mirror_checkpoint: FORMAT,
    revision,
    state,
    cluster_id: clusterId.toString(16),
    prefix: settings.keys.prefix.toString('base64'),
    dest_prefix: settings.keys.destinationPrefix.toString('base64'),
    with_leases: settings.withLeases,
    key_count: keyCount,
    last_change: lastChange && { ...lastChange, key: lastChange.key.toString('base64') },
    writer,
  };
  return Buffer.from(JSON.stringify(fields));
}

/** @throws MirrorError if the value is no checkpoint, or that of a mirror with other settings */
export function decodeCheckpoint(settings: Settings, key: Buffer, value: Buffer): Position {
  const fields = fieldsOf(parseJson(value.toString()));
  const position = positionOf(fields);
  const { prefix, dest_prefix: destinationPrefix, with_leases: withLeases } = fields;
  if (
    position === undefined ||
    typeof prefix !== 'string' ||
    typeof destinationPrefix !== 'string'
  ) {
    throw new MirrorError(
      `the key ${quoteGo(key)} of the destination is not a checkpoint that this version can read`,
      'give --checkpoint a key that is not in use',
    );
  }
  const { keys } = settings;
  const [from, to] = [fromBase64(prefix), fromBase64(destinationPrefix)];
  const hasSameKeys = from.equals(keys.prefix) && to.equals(keys.destinationPrefix);
  // A mirror can begin to copy leases. It cannot stop, because its keys would then expire.
  if (hasSameKeys && (settings.withLeases || withLeases !== true)) return position;
  const stored = settingsText(from, to, withLeases === true);
  throw new MirrorError(
    `the checkpoint ${quoteGo(key)} belongs to a mirror ${stored}`,
    'give each mirror a checkpoint of its own; to change a mirror, delete its checkpoint',
  );
}

/** Whether the mirror that has written a checkpoint has copied leases. */
export function hasCopiedLeases(value: Buffer): boolean {
  return fieldsOf(parseJson(value.toString())).with_leases === true;
}

function settingsText(prefix: Buffer, destinationPrefix: Buffer, withLeases: boolean): string {
  const leases = withLeases ? 'with' : 'without';
  return `from the prefix ${quoteGo(prefix)} to ${quoteGo(destinationPrefix)}, ${leases} leases`;
}

function positionOf(fields: Fields): Position | undefined {
  const { revision, key_count: keyCount, cluster_id: id } = fields;
  const state = POSITION_STATES.find((each) => each === fields.state);
  const lastChange = changeOf(fieldsOf(fields.last_change));
  if (fields.mirror_checkpoint !== FORMAT || state === undefined) return undefined;
  if (!isCount(revision) || revision === 0 || !isCount(keyCount)) return undefined;
  if (typeof id !== 'string' || !/^[0-9a-f]{1,16}$/.test(id)) return undefined;
  if (lastChange === undefined && fields.last_change !== undefined) return undefined;
  return { clusterId: BigInt(`0x${id}`), revision, state, keyCount, lastChange };
}

function changeOf({ key, revision, checksum }: Fields): Change | undefined {
  if (typeof key !== 'string' || !isCount(revision)) return undefined;
  if (checksum !== undefined && typeof checksum !== 'number') return undefined;
  return { key: fromBase64(key), revision, checksum };
}

function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' ? { ...value } : {};
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

function fromBase64(text: string): Buffer {
  return Buffer.from(text, 'base64');
}
