#!/usr/bin/env node
try {
  const { start, loadServer } = require('../dist/cli/start.cjs');
  // As in etcd, only the first argument can name a command. Everything else starts a server.
  if (['gateway', 'grpc-proxy'].includes(process.argv[2])) start('etcd');
  else void loadServer().serveAndExit(process.argv.slice(2), 'etcd');
} catch (error) {
  require('./not-built.js')(error);
}
