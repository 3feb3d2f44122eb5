# API tokens and their permissions, for api.tokensFile; see docs/reference/api.md.
# The file stores only the SHA-256 of each token. The hashes below are placeholders.
# "egressfleet token create" adds a token; "egressfleet token hash" hashes one that you have.
tokens:
  - name: crawlers # a DNS label that identifies the client in logs
    sha256: 7c4f5a8bcbd29cf8b4f6d1d5e44ae8ab0bd7c15d9a39c0f9adcb25a3e9d04b11
    scopes: [discovery] # the only scope whose token may be passed in a URL
    requestsPerSecond: 200 # sustained rate, with bursts of twice that; default 50

  - name: spider
    sha256: 9d2e7b41c05f8a63e1b74d90a6c3f528b07e19d4c8a5362f71e0b9d45a8c6f13
    scopes: [gateway] # the gateway's password; among the other scopes, only admin includes it
    sites: [shop.example, cdn.example] # with their subdomains; the gateway refuses other sites

  - name: dashboard
    sha256: 1f0e62c4b73a95d87dc08a9be5513fd26c2b6f04a19d87e3350c6bd4f2819ea7
    scopes: [read] # read includes discovery, write includes read, and admin all

  - name: shop-deploy
    sha256: e29d10b6f7483ca5510de2c97fb86a34ad95c7130b8e42f6d3a1740f5c9b862e
    scopes: [write]
    namespaces: [shop, shop-test] # other namespaces are forbidden
    labels: team=shop,tier notin (gold) # other proxies are hidden
    sharedSecrets: [] # only the secrets of its own namespaces

  - name: operators
    sha256: 5b8a3d71e6c902f4a7d51b30c8ef4692730fd1ae85c64b29f018e7d3962cb5da
    scopes: [admin] # may also delete with skipCleanup
