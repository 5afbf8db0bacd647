import type { RequestListener } from 'node:http';
import { REPAIR_NOTICE } from '../protocol/net/repair-notice.js';
import { replyError, replyText } from '../protocol/net/responses.js';
import type { ClientHandlers } from './server-ports.js';

/** The member stays alive, so that a supervisor does not interrupt the repair. */
const http: RequestListener = (request, response) => {
  const [, root] = (request.url ?? '').split(/[/?]/);
  if (root === 'livez') replyText(response, 200, 'ok\n');
  else if (root !== 'health') replyError(response, 503, REPAIR_NOTICE);
  else replyError(response, 503, JSON.stringify({ health: 'false', reason: REPAIR_NOTICE }));
};

/** Answers clients during a repair. A gRPC connection is closed, so its client tries another member. */
export const REPAIR_HANDLERS: ClientHandlers = {
  rpc: { accept: (socket) => void socket.destroy(), close: async () => {} },
  http,
  metrics: http,
  webSocket: (_request, socket) => void socket.destroy(),
};
