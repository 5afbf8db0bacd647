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
  if (!settings.on('enable-distributed-tracing')) return undefined;
  return {
    address: settings.text('distributed-tracing-address'),
    serviceName: settings.text('distributed-tracing-service-name'),
    instanceId: settings.text('distributed-tracing-instance-id'),
    samplingRatio: settings.number('distributed-tracing-sampling-rate') / MILLION,
  };
}
