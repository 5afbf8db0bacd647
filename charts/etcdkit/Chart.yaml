apiVersion: v2
name: etcdkit
description: A cluster of etcdkit members with TLS and scheduled backups
type: application
version: 0.3.0
appVersion: "0.3.0"
