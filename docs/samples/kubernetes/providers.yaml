# A kubernetes provider. See docs/providers/kubernetes.md for settings and permissions.
providers:
  - name: kubernetes # a Proxy's spec.provider refers to this
    type: kubernetes
    kubernetes:
      namespace: egress # required; holds the Pods
      # formerNamespaces: [egress-old]        # still managed, but get no new Pods
      clusterRanges: [10.244.0.0/16, 10.96.0.0/12] # the cluster's CIDRs; default for allowedClients
      # allowedClients: [10.20.0.0/16]        # required without clusterRanges
      # probers: [192.0.2.7/32]               # also allowed, for health probes
      # deniedTargets: [10.0.0.0/8]           # besides loopback and link-local addresses
      # networkPolicy: none                   # default: managed
      # image: ubuntu/squid:6.6-24.04_beta
      machineTypes: # selected by placement.machineType; "default" applies if that is empty
        small:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {cpu: "1", memory: 256Mi}
      # podTemplate:                          # merged into the generated Pod
      #   spec:
      #     tolerations: [{key: egress, operator: Exists}]
      # Without a kubeconfig, the worker's in-cluster service account is used.
      # kubeconfig: /etc/egressfleet/kubeconfig
      # context: production
      # server: https://kubernetes.default.svc
      # serviceAccountDir: /var/run/secrets/kubernetes.io/serviceaccount
      # proxyURL: http://proxy.example:3128   # for the API server; HTTPS_PROXY is ignored
      # insecureSkipTLSVerify: true           # disables certificate verification
      # qps: 50
      # burst: 100
