#!/usr/bin/env node
// As in etcd, only the first argument can name a command. Everything else starts a server.
if (['gateway', 'grpc-proxy'].includes(process.argv[2])) {
  require('../dist/cli/start.cjs').start('etcd');
} else {
  // Node 22 and later can keep compiled code between runs.
  require('node:module').enableCompileCache?.();
  void require('../dist/cli/server.cjs').serveAndExit(process.argv.slice(2), 'etcd');
}
