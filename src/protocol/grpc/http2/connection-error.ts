import { Http2Code } from '../framing/frames.js';

/**
 * Thrown if the other side violates the protocol or exceeds a limit. It ends the connection (RFC 9113,
 * section 5.4.1).
 */
export class ConnectionError extends Error {
  readonly code: Http2Code;

  /** @param message debug text that is sent with the GOAWAY frame */
  constructor(code: Http2Code, message: string) {
    super(message);
    this.name = 'ConnectionError';
    this.code = code;
  }
}

export function protocolError(message: string): ConnectionError {
  return new ConnectionError(Http2Code.ProtocolError, message);
}

export function flowControlError(): ConnectionError {
  return new ConnectionError(Http2Code.FlowControlError, 'flow control');
}

/** Creates the error for a client that exceeds a limit (ENHANCE_YOUR_CALM). */
export function calm(message: string): ConnectionError {
  return new ConnectionError(Http2Code.EnhanceYourCalm, message);
}

/** @throws ConnectionError if the length of a frame does not fit its type */
export function checkLength(length: number, expected: number): void {
  if (length !== expected) {
    throw new ConnectionError(Http2Code.FrameSizeError, `a frame of ${length} octets`);
  }
}
