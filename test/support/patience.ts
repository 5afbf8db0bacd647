import { SCALE } from './scale.js';

/*
 * Deadlines that only catch a hang. They are far beyond what a busy machine needs. A test names a
 * time of its own only if that time is its subject.
 */

/** For one request, one start of a server, or one wait for a condition. */
export const PATIENCE_MILLIS = 60_000;

/** For a whole test or hook, which may compile a Go program or try many seeds. */
export const TEST_MILLIS = 20 * 60_000 * Math.max(1, SCALE);

export const PATIENT_COMMAND = `--command-timeout=${PATIENCE_MILLIS / 1000}s`;
export const PATIENT_DIAL = `--dial-timeout=${PATIENCE_MILLIS / 1000}s`;
export const PATIENT_FLAGS = [PATIENT_DIAL, PATIENT_COMMAND];

/** The harness gives this to its servers, so that a login takes no noticeable CPU time. */
export const CHEAP_HASHES = '--bcrypt-cost=4';
