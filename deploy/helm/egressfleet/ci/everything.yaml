# Enables every option that is off by default.
installation: production
temporal: {address: "temporal-frontend.temporal:7233"}
image: {repository: registry.example/egressfleet/worker, tag: 1.2.3, pullPolicy: Always, pullSecrets: [registry]}
worker:
  replicas: 1
  resources:
    requests: {cpu: "1", memory: 256Mi}
    limits: {cpu: "2", memory: 512Mi}
api: {tokensFile: {secret: egressfleet-api-tokens}}
gateway:
  enabled: true
  port: 3128
  upstreamsFile: {secret: bought-proxies}
  tls: {secret: egressfleet-gateway-tls}
  identity: {secret: egressfleet-identity}
  intercept: {secret: egressfleet-ca, siteCAKey: sites.crt}
  shutdownGraceSeconds: 120
  service: {type: LoadBalancer, sessionAffinity: ClientIP, loadBalancerSourceRanges: [203.0.113.0/24]}
config:
  gateway: {accessLog: true, sources: [203.0.113.8/29=browsers]}
namespaceSecrets: [{namespace: shop, name: probe, secret: shop-probe}]
env:
  - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://otel-collector.monitoring:4318"}
serviceAccount: {name: fleet, annotations: {example.com/role: fleet}}
podAnnotations: {example.com/team: crawl}
podLabels: {team: crawl}
nodeSelector: {kubernetes.io/arch: amd64}
tolerations: [{key: dedicated, operator: Equal, value: fleet, effect: NoSchedule}]
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {app.kubernetes.io/name: egressfleet}}
priorityClassName: system-cluster-critical
networkPolicy:
  enabled: true
  apiFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: crawlers}}}]
  gatewayFrom: [{ipBlock: {cidr: 203.0.113.0/24}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  egress:
    - to:
        - ipBlock: {cidr: 0.0.0.0/0, except: [169.254.0.0/16]}
        - namespaceSelector: # on Cilium, an ipBlock matches no Pod
            matchExpressions:
              - {key: kubernetes.io/metadata.name, operator: In, values: [kube-system, temporal, monitoring, egress]}
serviceMonitor: {enabled: true, interval: 15s, labels: {release: prometheus}}
prometheusRule:
  enabled: true
  labels: {release: prometheus}
  groups:
    - name: ours
      rules:
        - alert: FewProxies
          expr: sum(max by (phase, provider, reason) (egressfleet_proxies{phase="Running"})) < 10
          for: 10m
          labels: {severity: warning}
          annotations: {summary: Fewer than ten proxies run}
dashboard: {enabled: true, labels: {grafana_dashboard: "1", release: grafana}}
