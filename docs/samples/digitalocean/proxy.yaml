# Apply with: bin/egressfleet apply -f docs/samples/digitalocean/proxy.yaml
# First create its two secrets from ../cloud-init.yaml; see docs/guides/secrets.md#the-sample-cloud-init.
metadata:
  name: sample-digitalocean
  labels:
    team: samples
spec:
  provider: digitalocean
  port: 3128
  placement:
    region: fra1
  cloudInit:
    secretRef: {name: proxy, key: cloud-init}
  authRef: {name: proxy, key: login}
