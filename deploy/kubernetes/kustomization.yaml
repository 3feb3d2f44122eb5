# An optional component, needed only for providers of type kubernetes. To grant node access,
# add rbac-nodes.yaml as a separate resource.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
