#!/usr/bin/env node
// As in etcd, only the first argument can name a command. Everything else starts a server.
if (['gateway', 'grpc-proxy'].includes(process.argv[2])) {
  require('../dist/cli/start.cjs').start('etcd');
} else {
  void require('../dist/cli/start.cjs').loadServer().serveAndExit(process.argv.slice(2), 'etcd');
}
