# The minimum permissions of a kubernetes provider. Apply this file once in each of the
# provider's namespaces, after replacing these placeholders:
#   egress                  the namespace of the Pods
#   egressfleet, worker     namespace and name of the service account that the worker runs as
#   production, kubernetes  the worker's installation, the name of the provider
# With networkPolicy: none, omit the two networkpolicies rules.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: egressfleet-provider
  namespace: egress
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, get, list, delete]
  - apiGroups: [""]
    resources: [configmaps] # one ConfigMap owns the installation's objects in this namespace
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [egressfleet.production]
    verbs: [get]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    resourceNames: [egressfleet.production.kubernetes]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: egressfleet-provider
  namespace: egress
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: egressfleet-provider
subjects:
  - kind: ServiceAccount
    name: worker
    namespace: egressfleet
