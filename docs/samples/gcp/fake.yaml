# The provider for "make run-gcp-fake": a local fake of Compute Engine that needs no account.
# See docs/internals/gcefake.md.
providers:
  - name: gcp
    type: gcp
    gcp:
      project: example-proj # gcefaked's default project
      zones: [us-central1-a, us-central1-b]
      firewall: managed
      sourceRanges: [127.0.0.0/8]
      endpoint: http://127.0.0.1:8090 # where gcefaked listens
      insecureNoAuthentication: true
