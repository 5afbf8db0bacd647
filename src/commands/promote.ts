import { counted } from '../base/counted.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { formatGoMillis } from '../base/go-format.js';
import { noArguments } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { standbyClient } from '../cli/cluster/standby-client.js';
import { badArguments } from '../cli/exit.js';
import { CallError } from '../client/errors.js';
import { GrpcCode, RpcError } from '../protocol/proto/errors.js';
import { FOLLOW_METHODS, MAX_QUIET_MILLIS } from '../protocol/proto/follow-methods.js';
import type { PromoteResponse } from '../protocol/proto/gen/etcdkitpb/follow.js';

const OUTCOME_UNKNOWN = 'Repeat the command. It reports whether the cluster is already promoted.\n';

const FLAGS = {
  'quiet-time': valueFlag(
    'duration',
    '10s',
    'require this much time without writes by other clients to the keys at the source',
  ),
  'source-is-lost': boolFlag(
    'fail over from an unreachable source, and bump the revision so that clients relist',
  ),
};

/**
 * `promote`, which only etcdkit has: makes a standby (a cluster that runs `serve --follow`)
 * independent of its source. The server does the work, in `server/follow/`.
 */
export default class Promote extends ClientCommand<typeof FLAGS> {
  static override summary = 'Promotes a standby cluster (--follow) to replace its source';
  static override description =
    'Completes a live migration. Compares every key with the source, checks that no other client still writes the keys or renews their leases there, pauses writes briefly, and continues from the revision of the source. Watches stay open. The source gets one key under etcdkit/promoted/, so that the same keys are not migrated to a second cluster. For a learner, see "member promote".';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'promote';
  static override examples = [
    '<%= config.bin %> promote --endpoints new:2379',
    '# After a disaster\n<%= config.bin %> promote --source-is-lost --endpoints standby:2379',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    noArguments(
      input.positionals,
      'promote takes no arguments; for a learner use "member promote"',
    );
    const { 'quiet-time': quiet, 'source-is-lost': sourceIsLost } = input.flags;
    if (quiet < 0 || quiet > MAX_QUIET_MILLIS) {
      throw badArguments(`--quiet-time must be from 0s to ${formatGoMillis(MAX_QUIET_MILLIS)}`);
    }
    const asJson = this.requireFormat() === 'json';
    await this.withSession(async (session) => {
      const { call } = await standbyClient(session);
      const request = { sourceIsLost, quietMillis: Math.ceil(quiet) };
      const done = await call(FOLLOW_METHODS.promote, request).catch((error: unknown) => {
        // Only a refusal by the server shows that nothing has happened. After a lost connection or
        // a timeout, the promotion may have taken place all the same.
        const isRefused = error instanceof RpcError && error.code !== GrpcCode.Unavailable;
        if (error instanceof CallError || !isRefused) this.terminal.error(OUTCOME_UNKNOWN);
        throw error;
      });
      this.terminal.out(asJson ? jsonOf(done) : textOf(done, sourceIsLost));
    });
  }
}

function textOf(done: PromoteResponse, sourceIsLost: boolean): string {
  const { sourceRevision, revision, comparedKeys, heldMillis } = done;
  if (done.wasPromotedBefore) {
    return `This cluster is promoted already, with the data up to revision ${sourceRevision} of the source.\n`;
  }
  if (sourceIsLost) {
    return `Promoted with the data up to revision ${sourceRevision} of the source; later writes are not here.\nThe revision is now ${revision}, and earlier ones are compacted, so clients list again.\n`;
  }
  const keys = counted(comparedKeys, 'key was', 'keys were');
  return `Promoted at revision ${sourceRevision} of the source. ${keys} compared, and writes were held for ${heldMillis} ms.\n`;
}

function jsonOf(done: PromoteResponse): string {
  const json = {
    was_promoted_before: done.wasPromotedBefore,
    source_revision: done.sourceRevision,
    revision: done.revision,
    compared_keys: done.comparedKeys,
    held_ms: done.heldMillis,
  };
  return `${JSON.stringify(json)}\n`;
}
