import { CleanupStack } from '../base/cleanup-stack.js';
import type { Logger } from '../base/logger.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import { MemberRemovedError } from '../member/local-member.js';

export interface ShutdownOptions {
  /** Name of the member. */
  readonly name: string;
  readonly logger: Logger;
  /** Called when the server has stopped because its member failed. */
  readonly onFatal: (error: unknown) => void;
}

/** Stops a server: on request, after a failed start, or after a failure of the member. */
export class Shutdown {
  /** Functions that close the parts of the server. The last one added runs first. */
  readonly cleanups: CleanupStack = new CleanupStack();
  readonly #options: ShutdownOptions;
  #stopping: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(options: ShutdownOptions) {
    this.#options = options;
  }

  /** Holds the error if the member failed or was killed; undefined otherwise. */
  get failure(): { readonly error: unknown } | undefined {
    return this.#failure;
  }

  /** @throws the member's error, if the member has failed */
  throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Stops the server because its member failed. */
  fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = { error };
    const { logger, onFatal } = this.#options;
    const message = failureText(error);
    if (error instanceof MemberRemovedError) {
      logger.warn('server error', { error: message });
      logger.warn('data-dir used by this member must be removed');
    } else {
      logger.error('the member has failed; stopping the server', { error: message });
    }
    this.stop().then(
      () => onFatal(error),
      () => onFatal(error),
    );
  }

  /** Stops like a killed process, skipping the graceful shutdown for clients and other members. */
  kill(): Promise<void> {
    this.#failure ??= { error: new Error('the server was killed') };
    return this.stop();
  }

  /** Resolves when all parts are closed. Further calls wait for the first one. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    await this.cleanups.unwind();
    const { name, logger } = this.#options;
    logger.info('closed etcd server', { name });
  }
}
