# Optional. Lets the provider confirm that a node is gone and force-delete the Pods stranded on it.
# This is the only cluster-wide permission. Without it, the provider waits for the cluster's
# garbage collector to remove those Pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: egressfleet-provider-nodes
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: egressfleet-provider-nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: egressfleet-provider-nodes
subjects:
  - kind: ServiceAccount
    name: worker
    namespace: egressfleet
