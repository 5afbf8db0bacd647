import {
  type StartEtcdOptions,
  startEtcd as startPlainEtcd,
  type TestEtcd,
} from '../../src/testing.js';
import { CHEAP_HASHES } from './patience.js';

/** The exported `startEtcd`, with cheap password hashes. */
export function startEtcd(options: StartEtcdOptions = {}): Promise<TestEtcd> {
  return startPlainEtcd({ ...options, flags: [CHEAP_HASHES, ...(options.flags ?? [])] });
}
