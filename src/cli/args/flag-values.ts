export * from '../../base/flags/flag-values.js';
