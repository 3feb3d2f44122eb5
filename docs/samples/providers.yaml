# Each provider has a name (used as spec.provider), a type, and a configuration block
# named after the type. Workers reload this file within seconds of a change, and keep
# the previous providers if it is invalid.
providers:
  - name: local
    type: local
    local:
      dir: instances
