import { DATA_OUTAGES } from './data-outages.js';
import { MEMBERSHIP_OUTAGES } from './membership-outages.js';
import type { Outage } from './outage.js';
import { PEER_OUTAGES } from './peer-outages.js';
import { SETTINGS_OUTAGES } from './settings-outages.js';

/**
 * Everyday outages. Each waits for the message with which the server itself reports the trouble,
 * so that it is the outage that users know.
 */
export const OUTAGES: readonly Outage[] = [
  ...SETTINGS_OUTAGES,
  ...MEMBERSHIP_OUTAGES,
  ...PEER_OUTAGES,
  ...DATA_OUTAGES,
];
