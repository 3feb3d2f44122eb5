kind: Pool
metadata: {name: shop}
spec:
  replicas: 6
  template:
    spec:
      provider: local
      port: 3128
      authRef: {name: proxy, key: login}
      drainTimeout: 60s # long enough to take a picture of a rollout
  rotation: {maxAge: 12h}
---
kind: Pool
metadata: {name: news}
spec:
  replicas: 3
  template:
    spec:
      provider: local
      port: 3128
      authRef: {name: proxy, key: login}
      drainTimeout: 5s
  rollout: {maxSurge: 100%} # keeps the recording short
  rotation: {maxAge: 24h}
