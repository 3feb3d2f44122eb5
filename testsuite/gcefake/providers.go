package gcefake

import "fmt"

const providersFile = `providers:
  - name: gcp
    type: gcp
    gcp:
      project: example-proj
      zones: [us-central1-a, us-central1-b]
      machineType: e2-small
      image: ubuntu-os-cloud/family/ubuntu-2404-lts-amd64
      firewall: managed
      sourceRanges: [127.0.0.0/8]
      endpoint: %s
      insecureNoAuthentication: true
`

// Providers returns a providers file with one gcp provider whose endpoint is url.
func Providers(url string) []byte { return fmt.Appendf(nil, providersFile, url) }
