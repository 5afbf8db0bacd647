import { boolFlag } from '../../base/flags/declaration.js';

export const V2_FLAG = {
  'without-v2-keys': boolFlag(
    'accept that keys of the v2 API, which no snapshot has, are left out',
  ),
};
