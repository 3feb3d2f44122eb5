# The minimum required values.
installation: production
temporal: {address: "temporal-frontend.temporal:7233"}
api: {tokensFile: {secret: egressfleet-api-tokens}}
