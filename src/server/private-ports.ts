import type { Socket } from 'node:net';
import {
  connectionOwner,
  isFromElsewhere,
  tellsConnectionOwners,
} from '../base/platform/network/connection-owner.js';
import { ToolError } from '../base/tool-error.js';
import type { ServerConfig } from './config/server-config.js';
import type { ConnectionKind } from './http/connection-room.js';
import type { AdmitConnection } from './http/port-multiplexer.js';

/*
 * `exec --seed` and `serve --read-only` serve stored data to any client of etcd, so they need TCP
 * ports, which every user of the machine can reach. These must not show more than the files do.
 */

/** How closely stored data is held. */
export type Privacy =
  /** Every user of the machine may read the file. */
  | 'public'
  | 'private'
  /** It is stored encrypted, so the mode of its file says nothing. */
  | 'decrypted';

export interface PrivatePortsOptions {
  readonly privacy: Privacy;
  readonly config: ServerConfig;
  /** Returns whether clients must log in at the moment. Absent if that will never be asked of them. */
  readonly requiresLogin: (() => boolean) | undefined;
  /** Recognizes a connection from another member in this process. */
  readonly isOfOwnMember?: ((socket: Socket) => boolean) | undefined;
  /** How to give clients a credential, or a way in without a port. */
  readonly advice: string;
  /** Is told of the first connection of another user that is closed. */
  readonly onRefusal: (text: string) => void;
}

/**
 * Returns the check that keeps other users of this machine out, unless they must show a credential
 * anyway. Undefined if the ports stay open to all: for public data, and for data that is merely
 * private on a system that does not tell who connects.
 * @throws ToolError if decrypted data would be open to all
 */
export async function privatePorts(
  options: PrivatePortsOptions,
): Promise<AdmitConnection | undefined> {
  const { privacy, config, requiresLogin, isOfOwnMember, advice } = options;
  if (privacy === 'public') return undefined;
  const needsCertificate = admitsOnlyCertified(config);
  if (!(await tellsConnectionOwners())) {
    if (privacy === 'private') return undefined;
    if (!needsCertificate && requiresLogin === undefined) {
      const message =
        'this system does not tell which user connects to a port, so all its users could read the decrypted data';
      throw new ToolError('failed', message, { hint: advice });
    }
  }
  let hasRefused = false;
  return async (socket: Socket, kind: ConnectionKind) => {
    // A peer needs no login, and can ask for all data.
    if (kind === 'peer' ? isOfOwnMember?.(socket) : needsCertificate || requiresLogin?.())
      return true;
    // Only an address that the user has named can be reached from there.
    if (isFromElsewhere(socket)) return true;
    const owner = await connectionOwner(socket);
    if (owner?.isOwn === false && !hasRefused) {
      hasRefused = true;
      options.onRefusal(
        `a connection of user ${owner.uid} was closed, because the data is private; to let other users in, ${advice}`,
      );
    }
    return owner?.isOwn === true;
  };
}

/** Whether each TCP port for clients asks for a certificate, which is so too if there is none. */
function admitsOnlyCertified(config: ServerConfig): boolean {
  const { clientCertAuth, trustedCaFile } = config.clientTls;
  return [...config.listenClientUrls, ...config.listenClientHttpUrls].every(
    ({ scheme }) =>
      scheme.startsWith('unix') || (scheme === 'https' && (clientCertAuth || trustedCaFile !== '')),
  );
}
