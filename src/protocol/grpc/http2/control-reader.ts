import type { Clock } from '../../../base/platform/time/clock.js';
import {
  DEFAULT_MAX_FRAME_BYTES,
  FLAG_ACK,
  Http2Code,
  MAX_WINDOW_BYTES,
  Setting,
} from '../framing/frames.js';
import type { PingPolicy } from '../ping-policy.js';
import type { BandwidthPings } from './bandwidth-pings.js';
import {
  ConnectionError,
  calm,
  checkLength,
  flowControlError,
  protocolError,
} from './connection-error.js';
import type { ControlWriter } from './control-writer.js';
import type { FloodGuard } from './flood-guard.js';
import { checkDependency, PRIORITY_BYTES } from './header-blocks.js';
import type { CallConnection } from './http2-call.js';
import type { ResponseWriter } from './response-writer.js';
import type { StreamTable } from './stream-table.js';

export interface ControlReaderOptions {
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  readonly connection: Pick<CallConnection, 'openCalls'>;
  /** The open streams of the connection. */
  readonly streams: StreamTable;
  readonly control: ControlWriter;
  readonly bandwidthPings: BandwidthPings;
  readonly writer: ResponseWriter;
  readonly guard: FloodGuard;
  /** Limits how often the client may ping. If undefined, there is no limit. */
  readonly pings: PingPolicy | undefined;
}

/** Size of a GOAWAY frame without debug data. */
const GOAWAY_BYTES = 8;

/** Handles the frames that change no single stream: SETTINGS, PING, PRIORITY and GOAWAY. */
export class ControlReader {
  readonly #options: ControlReaderOptions;
  #hasSettings = false;

  constructor(options: ControlReaderOptions) {
    this.#options = options;
  }

  /** Whether the client has sent SETTINGS, which must be its first frame. */
  get hasSettings(): boolean {
    return this.#hasSettings;
  }

  settings(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('SETTINGS on a stream');
    if ((flags & FLAG_ACK) !== 0) {
      checkLength(end - start, 0);
      if (!this.#hasSettings) throw protocolError('SETTINGS ACK before SETTINGS');
      return;
    }
    if ((end - start) % 6 !== 0) throw new ConnectionError(Http2Code.FrameSizeError, 'settings');
    this.#hasSettings = true;
    const { guard, control } = this.#options;
    guard.idleFrame();
    for (let at = start; at < end; at += 6) {
      if (at > start) guard.idleFrame();
      this.#apply(bytes.readUInt16BE(at), bytes.readUInt32BE(at + 2));
    }
    control.settingsAck();
  }

  #apply(setting: number, value: number): void {
    const { writer, streams } = this.#options;
    if (setting === Setting.InitialWindowSize) {
      if (value > MAX_WINDOW_BYTES) throw flowControlError();
      writer.setInitialWindow(value, streams.all());
    } else if (setting === Setting.MaxFrameSize) {
      if (value < DEFAULT_MAX_FRAME_BYTES || value >= 2 ** 24)
        throw protocolError('invalid SETTINGS_MAX_FRAME_SIZE');
      writer.setMaxFrameBytes(value);
    } else if (setting === Setting.HeaderTableSize) {
      writer.setTableBytes(value);
    } else if (setting === Setting.EnablePush && value > 1) {
      throw protocolError('invalid SETTINGS_ENABLE_PUSH');
    }
  }

  /** Priorities are checked, and then ignored. */
  priority(streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('PRIORITY on stream 0');
    checkLength(end - start, PRIORITY_BYTES);
    checkDependency(streamId, bytes, start);
    this.#options.guard.idleFrame();
  }

  /** A client's GOAWAY has no effect, because the server opens no streams. */
  goaway(streamId: number, length: number): void {
    if (streamId !== 0) throw protocolError('GOAWAY on a stream');
    if (length < GOAWAY_BYTES) checkLength(length, GOAWAY_BYTES);
    this.#options.guard.idleFrame();
  }

  ping(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('PING on a stream');
    checkLength(end - start, 8);
    if ((flags & FLAG_ACK) !== 0) return;
    const { clock, connection, bandwidthPings, guard, pings } = this.#options;
    guard.idleFrame();
    bandwidthPings.receive(bytes, start);
    if (pings?.allow(clock.monotonicMillis(), connection.openCalls) === false) {
      throw calm('too_many_pings');
    }
  }
}
