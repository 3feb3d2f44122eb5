# A single-machine demo with Temporal and monitoring; see docs/operations/compose.md.
# The passwords and token are public and all ports are on loopback. Do not use it in production.
#
# No image here has been pulled from its registry. Each image's entry point, its user and the programs of its health
# check were compared with its published Dockerfile: Grafana's of about version 12.0, and the others' of the pinned
# versions. That nc and wget exist was inferred from the images' bases, which have BusyBox.
name: egressfleet

services:
  postgresql:
    image: postgres:17.6
    environment: {POSTGRES_USER: temporal, POSTGRES_PASSWORD: temporal}
    volumes: ["postgresql:/var/lib/postgresql/data"]
    healthcheck:
      # Over TCP, because the image first runs a temporary server that listens only on a Unix socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, temporal]
      interval: 5s
      timeout: 5s
      retries: 20

  # Creates or migrates both databases, then exits. Each step is safe to repeat.
  temporal-schema:
    image: temporalio/admin-tools:1.32.0
    depends_on:
      postgresql: {condition: service_healthy}
    environment: {SQL_HOST: postgresql, SQL_PORT: "5432", SQL_USER: temporal, SQL_PASSWORD: temporal, SQL_PLUGIN: postgres12}
    command:
      - sh
      - -ec
      - |
        migrate() {
          temporal-sql-tool update-schema --schema-name postgresql/v12/$$part && return
          temporal-sql-tool create-database &&
            temporal-sql-tool setup-schema --version 0.0 &&
            temporal-sql-tool update-schema --schema-name postgresql/v12/$$part
        }
        for part in temporal visibility; do
          export SQL_DATABASE=temporal
          [ $$part = temporal ] || SQL_DATABASE=temporal_visibility
          attempt=1
          until migrate; do
            [ $$attempt -lt 30 ] || exit 1
            attempt=$$((attempt + 1))
            sleep 2
          done
        done

  temporal:
    image: temporalio/server:1.32.0
    depends_on:
      temporal-schema: {condition: service_completed_successfully}
    environment:
      DB: postgres12
      DB_PORT: "5432"
      POSTGRES_USER: temporal
      POSTGRES_PWD: temporal
      POSTGRES_SEEDS: postgresql
      DYNAMIC_CONFIG_FILE_PATH: /etc/temporal/dynamic.yaml # the server does not start without it
      TEMPORAL_VERSION_CHECK_DISABLED: "1" # the check contacts Temporal's makers
    ports: ["127.0.0.1:7233:7233"]
    volumes: ["./deploy/compose/temporal-dynamic.yaml:/etc/temporal/dynamic.yaml:ro"]
    healthcheck:
      test: [CMD, nc, -z, temporal, "7233"]
      interval: 5s
      timeout: 5s
      retries: 60

  # Creates the namespace, then exits.
  temporal-namespace:
    image: temporalio/admin-tools:1.32.0
    depends_on:
      temporal: {condition: service_healthy}
    environment: {TEMPORAL_ADDRESS: "temporal:7233"}
    command:
      - sh
      - -ec
      - |
        until temporal operator namespace describe --namespace default; do
          temporal operator namespace create --namespace default --retention 7d || sleep 2
        done

  temporal-ui:
    image: temporalio/ui:2.49.1
    depends_on:
      temporal: {condition: service_healthy}
    environment: {TEMPORAL_ADDRESS: "temporal:7233"}
    ports: ["127.0.0.1:8233:8080"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/healthz"]
      interval: 10s
      timeout: 5s
      retries: 12

  worker:
    image: egressfleet/worker:development
    build:
      context: .
      dockerfile: deploy/image/Dockerfile
    depends_on:
      temporal-namespace: {condition: service_completed_successfully}
    command: [--config, /etc/egressfleet/worker.yaml]
    environment:
      TEMPORAL_ADDRESS: temporal:7233
      OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318 # OTLP over HTTP, the default protocol
      OTEL_SERVICE_NAME: egressfleet
      GOMEMLIMIT: 96MiB # leaves room under mem_limit for the local proxies, which run in this container
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8888:8888", "127.0.0.1:9464:9464"]
    volumes:
      - ./deploy/compose/worker.yaml:/etc/egressfleet/worker.yaml:ro
      - ./deploy/compose/providers.yaml:/etc/egressfleet/providers.yaml:ro
      - ./deploy/compose/api-tokens.yaml:/etc/egressfleet/api-tokens.yaml:ro
    read_only: true
    tmpfs:
      - /tmp:size=64m,uid=65532,gid=65532
      # The local provider takes a missing directory for an unmounted disk, and would wait for it after a
      # restart. An empty one tells it that the proxies are gone.
      - /tmp/instances/local/instances:size=64m,uid=65532,gid=65532
    mem_limit: 256m
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 75s
    healthcheck:
      test: [CMD, /worker, ready, --config, /etc/egressfleet/worker.yaml]
      interval: 10s
      timeout: 5s
      retries: 12

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/helm/egressfleet/rules.yaml:/etc/prometheus/egressfleet.rules.yaml:ro
      - prometheus:/prometheus
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 10s
      timeout: 5s
      retries: 12

  jaeger:
    image: jaegertracing/jaeger:2.10.0
    ports: ["127.0.0.1:16686:16686"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:16686/"]
      interval: 10s
      timeout: 5s
      retries: 12

  grafana:
    image: grafana/grafana:12.1.1
    depends_on:
      prometheus: {condition: service_healthy}
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer}
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./deploy/compose/grafana/datasources.yaml:/etc/grafana/provisioning/datasources/egressfleet.yaml:ro
      - ./deploy/compose/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/egressfleet.yaml:ro
      - ./deploy/helm/egressfleet/dashboard.json:/var/lib/grafana/dashboards/egressfleet.json:ro
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 10s
      timeout: 5s
      retries: 12

volumes:
  postgresql:
  prometheus:
