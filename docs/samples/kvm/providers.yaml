# A kvm provider with two hosts. See docs/providers/kvm.md for all settings.
providers:
  - name: hypervisors # referenced by a Proxy's spec.provider
    type: kvm
    kvm:
      domainType: kvm # use qemu for emulation if /dev/kvm does not work
      hosts:
        - name: nas1 # part of provider IDs; matches placement.zone
          address: 192.0.2.11 # SSH server; the default port is 22
          user: egressfleet
          keyFile: /etc/egressfleet/kvm/id_ed25519
          knownHostsFile: /etc/egressfleet/kvm/known_hosts
          pool: default # a directory-based storage pool
          network: default # a libvirt network; or bridge: br0
          region: home # matches placement.region
        - name: nas2
          address: 192.0.2.12:22
          user: egressfleet
          keyFile: /etc/egressfleet/kvm/id_ed25519
          knownHostsFile: /etc/egressfleet/kvm/known_hosts
          region: home
          # retired: true # keeps existing instances but gets no new ones
      images:
        # Add a new entry instead of editing one that is in use.
        debian-13:
          url: https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2
          # Verify the file against Debian's published checksums, then enter its sha256sum here.
          sha256: "0000000000000000000000000000000000000000000000000000000000000000"
          format: qcow2
      machineTypes:
        small:
          vcpus: 1
          memory: 512Mi
          disk: 4Gi
      reserve: # capacity to keep free on each host
        memory: 256Mi
        pool: 1Gi
