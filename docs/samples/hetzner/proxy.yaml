# Apply with: bin/egressfleet apply -f docs/samples/hetzner/proxy.yaml
# First create its two secrets from ../cloud-init.yaml; see docs/guides/secrets.md#the-sample-cloud-init.
metadata:
  name: sample-hetzner
  labels:
    team: samples
spec:
  provider: hetzner
  port: 3128
  placement:
    region: eu-central
  cloudInit:
    secretRef: {name: proxy, key: cloud-init}
  authRef: {name: proxy, key: login}
