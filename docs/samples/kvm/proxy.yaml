# A Proxy for the provider in providers.yaml: bin/egressfleet apply -f docs/samples/kvm/proxy.yaml
# First create its two secrets from ../cloud-init.yaml; see docs/guides/secrets.md#the-sample-cloud-init.
metadata:
  name: sample-kvm
  labels:
    team: samples
spec:
  provider: hypervisors
  placement:
    region: home # any host in the region; use zone: nas1 to pick one
    machineType: small
    image: debian-13
  port: 3128
  cloudInit:
    secretRef: {name: proxy, key: cloud-init}
  authRef: {name: proxy, key: login}
