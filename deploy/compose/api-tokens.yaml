# The token is "development-only". It is public, so the API and the gateway are published on loopback only.
tokens:
  - name: everybody
    sha256: 63a27210ee4a5cd1e16d2d15e77987af258c3650c485e9e425aad2a69c6f1eba
    scopes: [admin]
