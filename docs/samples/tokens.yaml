# Who may ask the API, and for what: docs/reference/api.md. A worker with the role api is given
# this file as api.tokensFile. It holds no token, only the SHA-256 of each; those below
# are of tokens that nobody has.
tokens:
  - name: crawlers # a DNS label: what the log says of who asked
    sha256: 7c4f5a8bcbd29cf8b4f6d1d5e44ae8ab0bd7c15d9a39c0f9adcb25a3e9d04b11
    scopes: [discovery] # which proxies to use; the only scope that may be in an address
    requestsPerSecond: 200 # for long, and twice as many at once; 50 where it is not said

  - name: dashboard
    sha256: 1f0e62c4b73a95d87dc08a9be5513fd26c2b6f04a19d87e3350c6bd4f2819ea7
    scopes: [read] # discovery, too: each scope holds those before it

  - name: shop-deploy
    sha256: e29d10b6f7483ca5510de2c97fb86a34ad95c7130b8e42f6d3a1740f5c9b862e
    scopes: [write]
    namespaces: [shop, shop-test] # elsewhere it is refused
    labels: team=shop,tier notin (gold) # Proxies that do not match are not there for it
    sharedSecrets: [] # only the secrets of its own namespaces

  - name: operators
    sha256: 5b8a3d71e6c902f4a7d51b30c8ef4692730fd1ae85c64b29f018e7d3962cb5da
    scopes: [admin] # also leaves what is at a backend: skipCleanup
