apiVersion: v2
name: etcdkit
description: A cluster of etcdkit members with TLS and scheduled backups
type: application
version: 0.4.0-dev
appVersion: "0.4.0-dev"
