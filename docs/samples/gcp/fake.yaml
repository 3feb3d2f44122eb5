# What "make run-gcp-fake" runs on: a Compute Engine on this machine, without an account
# and without cost. docs/internals/gcefake.md says what it does.
providers:
  - name: gcp
    type: gcp
    gcp:
      project: example-proj # the one that gcefaked has, unless its flag says another
      zones: [us-central1-a, us-central1-b]
      firewall: managed
      sourceRanges: [127.0.0.0/8]
      endpoint: http://127.0.0.1:8090 # where gcefaked listens
      insecureNoAuthentication: true
