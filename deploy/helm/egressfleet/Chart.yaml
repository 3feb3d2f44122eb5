apiVersion: v2
name: egressfleet
description: A fleet of forward proxies, each with its own egress path, kept alive by Temporal
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.29.0-0"
home: https://github.com/egressfleet/egressfleet
