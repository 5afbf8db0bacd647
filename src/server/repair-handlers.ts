import type { RequestListener } from 'node:http';
import { REPAIR_NOTICES } from '../protocol/net/repair-notice.js';
import { replyError, replyText } from '../protocol/net/responses.js';
import type { ClientHandlers } from './server-ports.js';

/** Answers clients during a repair. A gRPC connection is closed, so its client tries another member. */
export function repairHandlers(part: keyof typeof REPAIR_NOTICES): ClientHandlers {
  const reason = REPAIR_NOTICES[part];
  // The member stays alive, so that a supervisor does not interrupt the repair.
  const http: RequestListener = (request, response) => {
    const [, root] = (request.url ?? '').split(/[/?]/);
    if (root === 'livez') replyText(response, 200, 'ok\n');
    else if (root !== 'health') replyError(response, 503, reason);
    else replyError(response, 503, JSON.stringify({ health: 'false', reason }));
  };
  return {
    rpc: { accept: (socket) => void socket.destroy(), close: async () => {} },
    http,
    metrics: http,
    webSocket: (_request, socket) => void socket.destroy(),
  };
}
