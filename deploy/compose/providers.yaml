# Proxies run inside the worker's container. They stop with it and are then recreated.
providers:
  - name: local
    type: local
    local: {dir: /tmp/instances}
