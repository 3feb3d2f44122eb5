# Two proxies for "make run-gcp-fake". Their ports differ because some machines have only
# one loopback address.
metadata:
  namespace: default
  name: sample-a
  labels:
    team: samples
spec:
  provider: gcp
  port: 3138
  placement:
    region: us-central1
---
metadata:
  namespace: default
  name: sample-b
  labels:
    team: samples
spec:
  provider: gcp
  port: 3139
  placement:
    zone: us-central1-b
