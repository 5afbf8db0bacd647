export * from '../../base/argument-bytes.js';
