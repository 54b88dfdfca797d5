apiVersion: v2
name: drystone
description: A cluster of Drystone, an etcd-compatible key-value store
version: 0.5.0
appVersion: v0.5.0
kubeVersion: ">=1.27.0-0"
