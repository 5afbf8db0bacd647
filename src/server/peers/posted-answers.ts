import type { ServerResponse } from 'node:http';
import { reply, replyError } from '../../protocol/net/responses.js';
import type { Refusal } from './delivery.js';
import { REFUSALS } from './peer-errors.js';

/** Responds to a posted message. The response tells the sender whether it was delivered. */
export function answerPosted(response: ServerResponse, refusal: Refusal | undefined): void {
  switch (refusal) {
    case undefined:
      response.writeHead(204);
      response.end();
      return;
    case 'removed':
      reply(response, 403, '{"message":"cannot process message from removed member"}', {
        'Content-Type': 'application/json',
      });
      return;
    case 'mismatch':
      // Do not use status 403: the sender would conclude that it was removed from the cluster, and
      // stop.
      replyError(response, 412, 'to field mismatch');
      return;
    case 'other-history':
      replyError(response, 412, REFUSALS.otherHistory);
      return;
    case 'local':
    case 'overloaded':
      replyError(response, 500, 'error processing raft message');
  }
}
