import type { Settings } from './settings.js';

/** `--distributed-tracing-sampling-rate` counts traces per million. */
const MILLION = 1_000_000;

/** Settings of distributed tracing. */
export interface TracingConfig {
  /** `host:port` of the collector. */
  readonly address: string;
  readonly serviceName: string;
  /** May be empty. */
  readonly instanceId: string;
  /**
   * Fraction of calls to trace, from 0 to 1. It applies only to calls for which the client made no
   * sampling decision.
   */
  readonly samplingRatio: number;
}

/** Returns undefined if tracing is disabled. */
export function parseTracing(settings: Settings): TracingConfig | undefined {
  if (!settings.get('enable-distributed-tracing')) return undefined;
  return {
    address: settings.get('distributed-tracing-address'),
    serviceName: settings.get('distributed-tracing-service-name'),
    instanceId: settings.get('distributed-tracing-instance-id'),
    samplingRatio: settings.get('distributed-tracing-sampling-rate') / MILLION,
  };
}
