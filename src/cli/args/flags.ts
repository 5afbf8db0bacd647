export * from '../../base/flags/declaration.js';
