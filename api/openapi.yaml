openapi: 3.0.3
info:
  title: egressfleet
  version: v1
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
  description: |
    egressfleet manages a fleet of forward proxies.

    You declare a **Proxy**. The fleet creates its instance, monitors it, replaces it if it is lost, and
    cleans up when you delete it. A **Pool** keeps a number of proxies ready and rotates them. **Discovery**
    lists the proxies that clients can use now.

    These rules apply to every operation:

    - Request bodies are UTF-8 JSON of at most 1 MiB. Field names are case-sensitive. Unknown or duplicate
      fields, `null` and trailing data are rejected. A body is also read as JSON if it has no `Content-Type`,
      or `application/x-www-form-urlencoded`, which `curl -d` sends.
    - A path may end in a slash. Enumerated and boolean query values are case-insensitive.
    - Errors are RFC 9457 problem documents with a stable `type` and, where relevant, the offending field
      and value. Values are truncated to 80 characters, and cloud-init content is never shown.
    - 400 means a malformed or incomplete request, 422 an invalid value, 409 a conflict with the current
      state, and 503 a temporary failure (see `Retry-After`).
    - Requests time out after 10 seconds plus any `wait`. Event streams do not time out.
    - HEAD is supported wherever GET is.
    - If the server has no tokens file, every operation except `/healthz` and `/readyz` is only for the Unix
      user who runs the server, and for root. Anyone else gets 403.
    - If the server has a tokens file, every operation except `/healthz` and `/readyz` needs a token. A
      missing token gets 401, an insufficient scope (`x-scope`) or a forbidden namespace 403, and an
      exceeded rate limit 429. Each scope includes the previous ones: `discovery`, `read`, `write`, `admin`.
      The scope `gateway`, which only `admin` includes, allows using the gateway, sending reports and
      reading the statistics of its own traffic.
      Proxies outside a token's label selector are hidden from it, and so are Pools whose template labels are.
security:
  - bearer: []
  - session: []
servers:
  - url: /
    description: A worker with the role api; it listens on 127.0.0.1:8080 by default.
tags:
  - name: proxies
    description: Create, inspect, change and delete proxies.
  - name: pools
    description: Keep a number of proxies ready, and rotate them.
  - name: discovery
    description: Find proxies to use, and report bans.
  - name: statistics
    description: What a gateway has carried, what failed and what it cost.
  - name: providers
    description: The backends on which instances run.
  - name: health
    description: Liveness and readiness checks. They never need a token.

paths:
  /v1/proxies:
    get:
      operationId: listAllProxies
      x-scope: read
      tags: [proxies]
      summary: List proxies in all namespaces
      description: |
        Sorted by namespace and name, and limited to the namespaces that the token allows. Filters and
        pagination work as for a single namespace.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/listPhase'
        - $ref: '#/components/parameters/listHealth'
        - $ref: '#/components/parameters/listReason'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: A page of proxies.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ProxyList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies:
    parameters:
      - $ref: '#/components/parameters/namespace'
    get:
      operationId: listProxies
      x-scope: read
      tags: [proxies]
      summary: List proxies in a namespace
      description: |
        Sorted by name. Namespaces are implicit, so an unused one returns an empty list. The list is
        eventually consistent, and a new proxy may take a second to appear.

        To paginate, set `limit` and pass each page's `continue` token until it is absent.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/listPhase'
        - $ref: '#/components/parameters/listHealth'
        - $ref: '#/components/parameters/listReason'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: A page of proxies.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ProxyList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    put:
      operationId: applyProxy
      x-scope: write
      tags: [proxies]
      summary: Create or update a proxy
      description: |
        The path names the proxy; the body may omit or repeat the names. `metadata.uid`,
        `metadata.generation`, `metadata.createdAt`, `metadata.pool` and `status` are ignored, so you can edit
        a GET response and send it back.

        An unchanged spec has no effect. Changing the placement, cloud-init or port replaces the instance;
        changing labels, the health check or deadlines does not. The provider is immutable (409). A provider
        that is not configured yet is accepted and reported in a condition.

        Responses replace inline cloud-init with the placeholder `redacted:sha256:<hex>:<bytes>`. Sending it
        back keeps the current content. A placeholder for any other content is rejected.
      parameters:
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
        - name: Idempotency-Key
          in: header
          required: false
          description: |
            Makes retries safe. Requests with the same key, proxy, route and body take effect once; any
            difference makes a new request. 1 to 128 printable ASCII characters.
          schema: { type: string, minLength: 1, maxLength: 128, pattern: '^[\x20-\x7e]+$' }
          x-go-type-skip-optional-pointer: false
          example: 6f0c2b8e-deploy-42
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/ProxyInput' }
            examples:
              local:
                summary: A minimal proxy on the local machine
                value: { spec: { provider: local, port: 3128 } }
              gcp:
                summary: A virtual machine with cloud-init from a secret
                value:
                  metadata: { labels: { team: crawlers } }
                  spec:
                    provider: gcp
                    placement: { zone: europe-west1-b, machineType: e2-small }
                    cloudInit: { secretRef: { name: squid, key: user-data } }
                    port: 3128
                    healthCheck: { replaceAfter: 15m }
                    deadlines: { provisioning: 10m }
      responses:
        '200':
          description: The existing proxy was updated.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '201':
          description: The proxy is being created.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
            Location:
              description: The path of the new proxy.
              required: true
              schema: { type: string, format: uri-reference }
              example: /v1/namespaces/default/proxies/a
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    get:
      operationId: getProxy
      x-scope: read
      tags: [proxies]
      summary: Get a proxy
      responses:
        '200':
          description: The proxy's spec and status.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    delete:
      operationId: deleteProxy
      x-scope: write
      tags: [proxies]
      summary: Delete a proxy and its resources
      description: |
        Deletion is asynchronous and idempotent. The proxy stays in phase Deleting until its resources are
        gone, after which GET returns 404. It leaves discovery and the gateway at once, and its instance is
        deleted after `spec.drainTimeout`.

        With `skipCleanup=true` the proxy is removed at once, and its instance is left to orphan collection.
        Use this when a backend is permanently gone or a delete is stuck. It requires a `reason` and the
        `admin` scope.
      parameters:
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/force'
        - name: skipCleanup
          in: query
          required: false
          description: Leave the instance at the backend. Requires `reason`.
          schema: { type: boolean, default: false }
        - name: reason
          in: query
          required: false
          description: A note for the timeline, at most 1024 bytes.
          schema: { $ref: '#/components/schemas/Reason' }
          example: the zone is closed for good
      responses:
        '204':
          description: The proxy was deleted within `wait`.
        '202':
          description: The proxy is being deleted.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}/replace:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    post:
      operationId: replaceProxy
      x-scope: write
      tags: [proxies]
      summary: Replace a proxy's instance
      description: |
        Replacement is asynchronous. Returns 409 if the proxy has no instance or is being deleted. Send an
        `Idempotency-Key`, or a retry may replace the new instance too. With `wait`, the response comes once
        the new instance is ready. The old instance leaves discovery and the gateway at once, and is deleted
        after `spec.drainTimeout`.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/force'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: its address is banned }
      responses:
        '202':
          description: The instance is being replaced.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}/retry:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    post:
      operationId: retryProxy
      x-scope: write
      tags: [proxies]
      summary: Retry a failed operation now
      description: |
        Unblocks a proxy in phase Blocked, skips any backoff and reads its secret again. It is harmless if
        nothing has failed.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: the image now exists }
      responses:
        '202':
          description: The retry was accepted.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}/hold:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    post:
      operationId: holdProxy
      x-scope: write
      tags: [proxies]
      summary: Take a proxy out of discovery
      description: |
        The instance keeps running, and open connections continue. This server's discovery drops the proxy
        at once, and other servers do at their next refresh. A hold lasts for `for` or until `resume`, and
        overrides any earlier hold. Returns 409 if the proxy is being deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Hold' }
            example: { reason: billing, for: 1h }
      responses:
        '200':
          description: The proxy is held.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}/resume:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    post:
      operationId: resumeProxy
      x-scope: write
      tags: [proxies]
      summary: Return a held proxy to discovery
      description: Has no effect if the proxy is not held. Returns 409 if it is being deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: false alarm }
      responses:
        '200':
          description: The proxy is no longer held.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/proxies/{name}/timeline:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/name'
    get:
      operationId: getTimeline
      x-scope: read
      tags: [proxies]
      summary: Get a proxy's recent events
      description: |
        The last 50 transitions and requests, oldest first. Unlike reading the proxy, this needs a running
        worker.
      responses:
        '200':
          description: The events.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Timeline' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NotFound' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/pools:
    get:
      operationId: listAllPools
      x-scope: read
      tags: [pools]
      summary: List Pools in all namespaces
      description: |
        Sorted by namespace and name, and limited to the namespaces that the token allows. Filters and
        pagination work as for a single namespace.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/poolPhase'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: A page of Pools.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/PoolList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/pools:
    parameters:
      - $ref: '#/components/parameters/namespace'
    get:
      operationId: listPools
      x-scope: read
      tags: [pools]
      summary: List Pools in a namespace
      description: |
        Sorted by name, eventually consistent and paginated like a list of proxies. `labels` selects by the
        Pool's own labels. To list a Pool's members, list proxies with `?pool=`.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/poolPhase'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: A page of Pools.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/PoolList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/pools/{name}:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/poolName'
    put:
      operationId: applyPool
      x-scope: write
      tags: [pools]
      summary: Create or update a Pool
      description: |
        Names, ignored fields and redacted cloud-init work as for a proxy, so you can edit a GET response and
        send it back.

        Changes to the template's labels, deadlines and `drainTimeout` apply to the current members. Other
        template changes replace the members within `spec.rollout`. Applying a Pool that is listed as
        `missing` takes its members back. Returns 409 if the Pool is being deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/poolWait'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/PoolInput' }
            examples:
              local:
                summary: Three proxies on the local machine
                value: { spec: { replicas: 3, template: { spec: { provider: local, port: 3128 } } } }
              spread:
                summary: Twenty proxies on two providers, rotated hourly
                value:
                  kind: Pool
                  spec:
                    replicas: 20
                    template:
                      labels: { team: shop }
                      spec: { port: 3128, cloudInit: { secretRef: { name: squid, key: user-data } } }
                    spread:
                      - { provider: gcp-eu, placement: { region: europe-west1 }, weight: 2, max: 15 }
                      - { provider: rack1 }
                    rotation: { maxAge: 1h }
                    rollout: { maxSurge: 25%, maxUnavailable: 1 }
                    idle: { after: 30m }
      responses:
        '200':
          description: The existing Pool was updated.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '201':
          description: The Pool is being created.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
            Location:
              description: The path of the new Pool.
              required: true
              schema: { type: string, format: uri-reference }
              example: /v1/namespaces/default/pools/shop
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    get:
      operationId: getPool
      x-scope: read
      tags: [pools]
      summary: Get a Pool
      responses:
        '200':
          description: The Pool's spec and status.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    delete:
      operationId: deletePool
      x-scope: write
      tags: [pools]
      summary: Delete a Pool and its members
      description: |
        Deletion is asynchronous and idempotent. The Pool stays in phase Deleting until its members have
        drained and are gone, after which GET returns 404. `force` and `skipCleanup` apply to every member.
        `skipCleanup` requires a `reason` and the `admin` scope.
      parameters:
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/poolWait'
        - $ref: '#/components/parameters/force'
        - name: skipCleanup
          in: query
          required: false
          description: Leave the members' instances at the backend. Requires `reason`.
          schema: { type: boolean, default: false }
        - name: reason
          in: query
          required: false
          description: A note for the timeline, at most 1024 bytes.
          schema: { $ref: '#/components/schemas/Reason' }
          example: the crawl is over
      responses:
        '202':
          description: The Pool is being deleted.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '204':
          description: The Pool was deleted within `wait`.
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/pools/{name}/scale:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/poolName'
    post:
      operationId: scalePool
      x-scope: write
      tags: [pools]
      summary: Set a Pool's replicas
      description: Changes only `spec.replicas`, and wakes an idle Pool. Returns 409 if the Pool is being deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/poolWait'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Scale' }
            example: { replicas: 30 }
      responses:
        '202':
          description: The Pool is being scaled.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/pools/{name}/rotate:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/poolName'
    post:
      operationId: rotatePool
      x-scope: write
      tags: [pools]
      summary: Replace every member of a Pool
      description: |
        Replaces the current members within `spec.rollout`, and wakes an idle Pool. Send an
        `Idempotency-Key`, or a retry may replace the new members too. Returns 409 if the Pool is being
        deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/poolWait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: the site has banned the range }
      responses:
        '202':
          description: The members are being replaced.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pool' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '409': { $ref: '#/components/responses/Conflict' }
        '412': { $ref: '#/components/responses/Precondition' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/namespaces/{namespace}/pools/{name}/timeline:
    parameters:
      - $ref: '#/components/parameters/namespace'
      - $ref: '#/components/parameters/poolName'
    get:
      operationId: getPoolTimeline
      x-scope: read
      tags: [pools]
      summary: Get a Pool's recent events
      description: Oldest first. Unlike reading the Pool, this needs a running worker.
      responses:
        '200':
          description: The events.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/PoolTimeline' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/providers:
    get:
      operationId: listProviders
      x-scope: read
      tags: [providers]
      summary: List the configured providers
      description: |
        Returns this process's providers, sorted by name, and the state of its providers file. Edits to the
        file take effect within seconds. An invalid edit keeps the previous providers and sets `state:
        Retained` and `error`. Provider settings are never shown, except for prices.

        Each provider includes its latest backend check, which workers run every two minutes. If the checks
        cannot be read, older results are shown and `checks.error` explains why.

        An API-only process reads its own providers file, which may differ from the workers'. Without one it
        returns 404.
      responses:
        '200':
          description: The providers.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ProviderList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '404': { $ref: '#/components/responses/NoProviders' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/discovery:
    get:
      operationId: getDiscovery
      x-scope: discovery
      security: [{ bearer: [] }, { session: [] }, { query: [] }]
      tags: [discovery]
      summary: List usable proxies
      description: |
        Lists proxies with a running instance that are not held, unhealthy or awaiting their first probe,
        sorted by namespace and name. The list is served from memory, so polling is cheap, especially with
        `If-None-Match`. It is refreshed every 5 seconds, or every second while a client is waiting. Writes
        made through this server show at once.

        An empty list always means that no proxy is usable. If a refresh fails, the previous list is served
        with its `Age` and, in JSON, `stale: true` and `ageSeconds`. After 60 seconds the response is 503.

        With `wait` and `If-None-Match` the request is a long poll. It returns within a second or two of a
        change, or with 304 on timeout.

        The request counts as a use of every Pool that it selects and the token may see, and wakes those that
        are idle, unless it has `format=prometheus` or `healthy=false`. If the list is empty while such a Pool
        starts, the request waits up to 5 seconds. With `pool` it waits for `wait` if that is longer, and then
        returns 503 (`pool-starting`) instead of an empty list.
      parameters:
        - name: format
          in: query
          required: false
          description: |
            `json` is the Discovery document. `txt` is one `http://ip:port` per line, with IPv6 addresses in
            brackets. `prometheus` is HTTP service discovery. `pac` is a proxy auto-configuration script
            that never falls back to a direct connection. Download it first: a browser that cannot load a PAC
            URL connects directly. `csv` has a header row. `env` sets `HTTPS_PROXY` and related variables to
            the first proxy. With no proxy, `pac` and `env` name 127.0.0.1:9, so requests fail.
          schema: { $ref: '#/components/schemas/DiscoveryFormat' }
          x-go-type-skip-optional-pointer: false
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
        - name: limit
          in: query
          required: false
          description: The maximum number of proxies; 0 means no limit.
          schema: { type: integer, minimum: 0, maximum: 100000, default: 0 }
        - name: shuffle
          in: query
          required: false
          description: Randomise the order. The ETag is then that of the full, sorted list.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/wait'
        - name: If-None-Match
          in: header
          required: false
          description: The `ETag` of a previous response, including its quotes.
          schema: { type: string }
          x-go-type-skip-optional-pointer: false
          example: W/"5f1c0d9a7be24c3f8d6a0b91c2e4f7a3"
      responses:
        '200':
          description: The list.
          headers:
            ETag: { $ref: '#/components/headers/ETag' }
            Age: { $ref: '#/components/headers/Age' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/Discovery'
                  - $ref: '#/components/schemas/PrometheusTargets'
            text/plain:
              schema:
                type: string
                description: The txt and env formats.
              example: |
                http://203.0.113.7:3128
                http://[2001:db8::7]:3128
            text/csv:
              schema: { type: string }
            application/x-ns-proxy-autoconfig:
              schema: { type: string }
        '304':
          description: The list has not changed.
          headers:
            ETag: { $ref: '#/components/headers/ETag' }
            Age: { $ref: '#/components/headers/Age' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/discovery/pick:
    get:
      operationId: pickProxy
      x-scope: discovery
      security: [{ bearer: [] }, { session: [] }, { query: [] }]
      tags: [discovery]
      summary: Pick one proxy
      description: |
        Picks at random, choosing a healthy proxy four times as often as an unprobed one. A `sticky` key
        keeps its proxy, and moves only to a new proxy or away from a removed one. Proxies that are held or
        due for replacement are never picked.

        If no proxy is usable, `proxy` is null, or the text is empty. Pools are used, woken and awaited as for
        the list.
      parameters:
        - name: format
          in: query
          required: false
          description: |
            `json`, or `txt` for the URL alone.
          schema: { type: string, enum: [json, txt], default: json }
        - name: sticky
          in: query
          required: false
          description: A key that should stay on one proxy, such as an account or a site; at most 1024 bytes.
          schema: { type: string, maxLength: 1024 }
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
      responses:
        '200':
          description: The chosen proxy, if any.
          headers:
            Age: { $ref: '#/components/headers/Age' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Pick' }
            text/plain:
              schema: { type: string }
              example: |
                http://203.0.113.7:3128
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/discovery/events:
    get:
      operationId: watchDiscovery
      x-scope: discovery
      security: [{ bearer: [] }, { session: [] }, { query: [] }]
      tags: [discovery]
      summary: Stream changes to the list
      description: |
        Server-sent events. A `discovery` event carries the list as JSON, with its ETag as the event ID. One
        is sent on connecting, unless `Last-Event-ID` is current, and after each change. A keep-alive
        comment is sent every 15 seconds. No event is sent while the list is unavailable. The stream ends if
        the token is edited or removed.

        An open stream wakes the Pools that it selects and keeps them awake. With `pool`, no empty list is sent
        while that Pool starts.
      parameters:
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
        - name: Last-Event-ID
          in: header
          required: false
          description: The ID of the last event received.
          schema: { type: string }
          x-go-type-skip-optional-pointer: false
      responses:
        '200':
          description: An event stream.
          content:
            text/event-stream:
              schema: { type: string }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/discovery/report:
    post:
      operationId: reportProxy
      x-scope: discovery
      tags: [discovery]
      summary: Report a ban or failure, and get another proxy
      description: |
        `banned` and `captcha` ban the exit IP for the domain and its subdomains, for one hour by default.
        Requests with `?for=` omit the proxy at once. `timeout` and `slow` count against the proxy itself.

        A proxy reported for enough domains within a time window is later replaced or held, subject to a
        per-provider budget and a minimum of usable proxies. Its timeline records why.

        The response picks a different proxy for the domain. A report about an earlier instance is ignored,
        with `counted: false`. Repeating a report that names a proxy is harmless. A report with only `sticky`
        applies to the session's current exit.

        A token with the `gateway` scope may also call this route, here or on the gateway's port.
      parameters:
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterPool'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Report' }
            example: { proxy: 'http://203.0.113.7:3128', domain: www.example.com, kind: banned, sticky: account-7 }
      responses:
        '200':
          description: The result of the report, and another proxy if there is one.
          headers:
            Age: { $ref: '#/components/headers/Age' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Reported' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '429': { $ref: '#/components/responses/TooMany' }
        '422': { $ref: '#/components/responses/Invalid' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/status:
    get:
      operationId: getStatus
      x-scope: read
      tags: [statistics]
      summary: Tell whether the fleet is working
      description: |
        Returns a summary and the problems, worst first, each with its cause and the next step. It answers 200 also
        while Temporal is down, which is then a problem. A restricted token gets only the problems of its own Pools,
        proxies and traffic, and those of their providers. The gateway's port also serves this route, for itself alone.
      responses:
        '200':
          description: The status.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/FleetStatus' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/sites:
    get:
      operationId: listSites
      x-scope: read
      tags: [statistics]
      summary: Get the traffic per site, exit and token
      description: |
        Returns what the gateway in this process has carried since it started. The gateway's port also serves
        this route, even without Temporal. The scope `gateway` suffices. A token that is restricted or lacks
        the scope `read` gets only its own traffic.
      parameters:
        - name: site
          in: query
          description: Any host of a site. It limits `sites` to that site, and does not affect the other fields.
          schema: { type: string }
        - name: proxy
          in: query
          description: A proxy as namespace/name. Every figure then covers only the traffic through it.
          schema: { type: string }
        - name: order
          in: query
          description: What comes first in each list; pauses and the highest share of recent failures, the most requests or the most bytes.
          schema: { type: string, enum: [failures, requests, bytes], default: failures, x-go-type: string }
        - name: limit
          in: query
          description: The length of each list, including a site's exits. The default, also for 0, is 50.
          schema: { type: integer, minimum: 0, maximum: 500 }
      responses:
        '200':
          description: The statistics.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Statistics' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404':
          description: This process has no gateway and knows of none (`no-gateway`); ask a gateway's port.
          content:
            application/problem+json:
              schema: { $ref: '#/components/schemas/Problem' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/sites/unpause:
    post:
      operationId: unpauseSite
      x-scope: write
      tags: [statistics]
      summary: Lift the pause of a site
      description: |
        Ends the pause that a site has asked for with 429 or `Retry-After`, and its slowdown, on every gateway.
        Its next refusal pauses it again.
        A site without a pause is not an error, so the request is safe to repeat. A pause holds back every
        token, so a token with `namespaces` or `labels` may not lift it. A token with `sites` may lift the pauses of
        those sites. The gateway's port also serves this route; other gateways then learn of it only through Temporal.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/SiteSelector' }
            example: { site: www.example.com }
      responses:
        '200':
          description: What was lifted.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Unpaused' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoGateway' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/requests:
    get:
      operationId: listRequests
      x-scope: read
      tags: [statistics]
      summary: List the latest requests
      description: |
        Returns what became of the latest thousand requests of the gateways' clients, without their paths, queries
        and headers. The gateway's port also serves this route, for itself alone. The scope `gateway` suffices.
        A token that is restricted or lacks the scope `read` gets only its own requests.
      parameters:
        - name: site
          in: query
          description: Any host of a site. Only the requests to that site are listed.
          schema: { type: string }
        - name: failed
          in: query
          description: Only the requests that failed.
          schema: { type: boolean }
        - name: after
          in: query
          description: The `cursor` of an earlier response. Only newer requests are listed.
          schema: { type: string }
        - name: limit
          in: query
          description: How many of the latest requests to list; with `after`, of each gateway. The default, also for 0, is 1000.
          schema: { type: integer, minimum: 0, maximum: 1000 }
      responses:
        '200':
          description: The requests, oldest first.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/GatewayRequestList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoGateway' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/bans:
    get:
      operationId: listBans
      x-scope: read
      tags: [discovery]
      summary: List bans
      description: |
        Lists the bans that this process applies. A restricted token gets only those of exits that it may see.
        The gateway's port also serves this route.
      parameters:
        - name: domain
          in: query
          description: The domain of the ban. It does not match parent domains or subdomains.
          schema: { type: string }
        - name: exit
          in: query
          description: An exit IP, or the ID of a proxy list entry.
          schema: { type: string }
        - name: namespace
          in: query
          description: Only exits of proxies in this namespace.
          schema: { type: string }
        - name: pool
          in: query
          description: Only exits of the members of Pools with this name.
          schema: { type: string }
        - name: proxy
          in: query
          description: Only exits of proxies with this name.
          schema: { type: string }
      responses:
        '200':
          description: The bans, sorted by domain and exit.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/BanList' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/bans/lift:
    post:
      operationId: liftBans
      x-scope: write
      tags: [discovery]
      summary: Lift bans of a site
      description: |
        Ends up to 250 selected bans of exits that the token may see, and stops their reports from counting toward
        a replacement. A later report bans again. Selecting no ban is not an error, so the request is safe to repeat.
        The gateway's port also serves this route.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/BanSelector' }
            example: { domain: www.example.com, exit: 203.0.113.7 }
      responses:
        '200':
          description: The bans that were lifted.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LiftedBans' }
        '400': { $ref: '#/components/responses/Unreadable' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '408': { $ref: '#/components/responses/TooSlow' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/WrongType' }
        '422': { $ref: '#/components/responses/Invalid' }
        '429': { $ref: '#/components/responses/TooMany' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /healthz:
    get:
      operationId: getHealth
      security: []
      tags: [health]
      summary: Check liveness
      description: Succeeds even while Temporal is unreachable.
      responses:
        '200':
          description: The process is serving.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Health' }
        '500': { $ref: '#/components/responses/Internal' }

  /readyz:
    get:
      operationId: getReadiness
      security: []
      tags: [health]
      summary: Check readiness
      description: Succeeds if Temporal is reachable and the discovery list has loaded at least once.
      responses:
        '200':
          description: The process is ready.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Health' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: A token whose SHA-256 is in the server's tokens file.
    session:
      type: apiKey
      in: cookie
      name: egressfleet_session
      description: |
        A browser session from `/login`. If the page's URL has a port, the cookie's name ends with it, as in
        `egressfleet_session_8080`. The session ends at logout, after twelve hours, or when its token is removed.
    query:
      type: apiKey
      in: query
      name: token
      description: |
        For clients that cannot set headers. Accepted only under `/v1/discovery`, and only for tokens whose
        sole scope is `discovery`. The server never logs queries, but intermediaries may.

  parameters:
    namespace:
      name: namespace
      in: path
      required: true
      description: The namespace, called `metadata.namespace` in errors.
      schema: { $ref: '#/components/schemas/Name' }
      example: default
    name:
      name: name
      in: path
      required: true
      description: The proxy's name, called `metadata.name` in errors.
      schema: { $ref: '#/components/schemas/Name' }
      example: a
    poolName:
      name: name
      in: path
      required: true
      description: The Pool's name, called `metadata.name` in errors. At most 56 characters, because members add a suffix.
      schema: { $ref: '#/components/schemas/Name' }
      example: shop
    filterPool:
      name: pool
      in: query
      required: false
      description: Select the members of the Pools with this name.
      schema: { type: string, maxLength: 253 }
      example: shop
    filterNamespace:
      name: namespace
      in: query
      required: false
      description: Filter by namespace.
      schema: { type: string, maxLength: 253 }
    filterProvider:
      name: provider
      in: query
      required: false
      description: Filter by provider.
      schema: { type: string, maxLength: 253 }
    filterRegion:
      name: region
      in: query
      required: false
      description: Filter by the region that the spec names, or else by the one that the provider reports.
      schema: { type: string, maxLength: 253 }
    filterZone:
      name: zone
      in: query
      required: false
      description: Filter by zone.
      schema: { type: string, maxLength: 253 }
    filterLabels:
      name: labels
      in: query
      required: false
      description: A Kubernetes label selector, such as `team=crawlers,tier in (gold, silver),!old`.
      schema: { type: string, maxLength: 4096 }
      example: team=crawlers
    filterHealthy:
      name: healthy
      in: query
      required: false
      description: |
        `true` selects proxies that are neither unhealthy nor awaiting their first probe, `false` the
        others, and `any` both.
      schema: { type: string, enum: ['true', 'false', any], default: 'true' }
    filterFor:
      name: for
      in: query
      required: false
      description: |
        A site's host name. Omits proxies whose exit IP is banned by it or by a parent domain. Returns 503
        until the ban list has loaded.
      schema: { type: string, maxLength: 512 }
      example: www.example.com
    wait:
      name: wait
      in: query
      required: false
      description: |
        How long to wait, as a Go duration of at most 1m. A write returns once the proxy is gone or ready:
        Running at its current generation, without `awaitingProbe` or the condition `ReplacementPending`. On
        timeout it returns the current state.
      schema: { type: string, pattern: '^\+?(0|([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d)(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))*)$' }
      example: 30s
    poolWait:
      name: wait
      in: query
      required: false
      description: |
        How long to wait, as a Go duration of at most 1m. A write returns once the Pool is gone, is in phase
        Stalled, or has made every requested change and has enough ready members. Old members may still be
        draining. On timeout it returns the current state.
      schema: { type: string, pattern: '^\+?(0|([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d)(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))*)$' }
      example: 30s
    poolPhase:
      name: phase
      in: query
      required: false
      description: Filter by phase.
      schema: { $ref: '#/components/schemas/PoolPhase' }
    listPhase:
      name: phase
      in: query
      required: false
      description: Filter by phase.
      schema: { $ref: '#/components/schemas/Phase' }
    listHealth:
      name: health
      in: query
      required: false
      description: Filter by the latest probe verdict; `unknown` means not yet probed.
      schema: { type: string, enum: ['true', 'false', unknown] }
    listReason:
      name: reason
      in: query
      required: false
      description: Select proxies that have a condition with this reason.
      schema: { type: string, maxLength: 253 }
      example: QuotaExceeded
    listLimit:
      name: limit
      in: query
      required: false
      description: The maximum number of items; 0 means no limit.
      schema: { type: integer, minimum: 0, maximum: 100000, default: 0 }
    listContinue:
      name: continue
      in: query
      required: false
      description: The `continue` token of the previous page.
      schema: { type: string, maxLength: 1024 }
    force:
      name: force
      in: query
      required: false
      description: Delete the instance without waiting for `spec.drainTimeout`. Also ends a drain under way.
      schema: { type: boolean, default: false }
    ifMatch:
      name: If-Match
      in: header
      required: false
      description: |
        The `ETag` of the proxy or Pool, which is its quoted generation, such as `"3"`. The write fails with
        412 if the generation differs or the object does not exist. Retrying a successful write with its
        `Idempotency-Key` still succeeds. The generation counts changes to the spec and labels.
      schema: { type: string, pattern: '^"[1-9][0-9]{0,17}"$' }
      x-go-type-skip-optional-pointer: false
      example: '"3"'
    idempotencyKey:
      name: Idempotency-Key
      in: header
      required: false
      description: |
        Makes retries safe. Requests with the same key, path and body take effect once; any difference makes
        a new request. 1 to 128 printable ASCII characters.
      schema: { type: string, minLength: 1, maxLength: 128, pattern: '^[\x20-\x7e]+$' }
      x-go-type-skip-optional-pointer: false
      example: 6f0c2b8e-deploy-42

  headers:
    ETag:
      description: A weak validator for the list. It ignores timestamps.
      required: true
      schema: { type: string }
    Age:
      description: Seconds since the list was refreshed.
      required: true
      schema: { type: integer, minimum: 0 }
    Generation:
      description: The quoted generation, for `If-Match`.
      required: true
      schema: { type: string, pattern: '^"[0-9]+"$' }
      example: '"3"'
    RetryAfter:
      description: Seconds to wait before trying again.
      required: true
      schema: { type: integer, minimum: 1 }

  responses:
    Unauthenticated:
      description: The token is missing or unknown (`unauthenticated`).
      headers:
        WWW-Authenticate:
          description: The authentication scheme.
          required: true
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Forbidden:
      description: The token does not allow this request (`forbidden`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    TooMany:
      description: The token exceeded its rate limit or has too many waiting requests (`too-many-requests`).
      headers:
        Retry-After: { $ref: '#/components/headers/RetryAfter' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Unreadable:
      description: |
        The request is malformed or lacks a required parameter (`malformed-request`, `wrong-type`,
        `unknown-field`, `duplicate-field`, `missing-parameter`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          example:
            type: urn:egressfleet:problem:unknown-field
            title: Unknown field
            status: 400
            detail: 'spec.placement.zon is not a known field; use one of region, zone, machineType, image'
            instance: /v1/namespaces/default/proxies/a
            field: spec.placement.zon
            value: (hidden)
    NotFound:
      description: The proxy or Pool does not exist (`not-found`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    NoGateway:
      description: This process has no gateway and knows of none (`no-gateway`); ask a gateway's port.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    NoProviders:
      description: This process has no providers file (`providers-unknown`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    TooSlow:
      description: The body did not arrive in time (`body-too-slow`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Conflict:
      description: |
        The current state does not allow the request (`conflict`). For example, a proxy's provider is immutable,
        it is being deleted, or it has no instance.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Precondition:
      description: The generation does not match `If-Match` (`precondition-failed`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    TooLarge:
      description: The body is over 1 MiB (`body-too-large`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    WrongType:
      description: The body is not uncompressed JSON in UTF-8 (`unsupported-media-type`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Invalid:
      description: A value is invalid (`invalid-field`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          example:
            type: urn:egressfleet:problem:invalid-field
            title: Invalid value
            status: 422
            detail: 'spec.port: "65536" is out of range; use 1 to 65535'
            instance: /v1/namespaces/default/proxies/a
            field: spec.port
            value: '65536'
    Internal:
      description: An internal error (`internal`); see the server's log.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Unavailable:
      description: |
        Temporal or all workers are unreachable (`unavailable`), the process is not ready (`not-ready`), the
        discovery list is missing or over 60 seconds old (`discovery-unknown`), or the named Pool has no usable
        proxy yet (`pool-starting`). A write may already have been accepted. PUT and DELETE are safe to retry,
        and so is POST with the same `Idempotency-Key`.
      headers:
        Retry-After: { $ref: '#/components/headers/RetryAfter' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }

  schemas:
    Name:
      type: string
      description: A DNS-1123 label.
      minLength: 1
      maxLength: 63
      pattern: '^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$'
      example: default

    NameOfThePath:
      type: string
      description: The same name as in the path, or empty.
      maxLength: 63
      pattern: '^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)?$'

    Labels:
      type: object
      description: |
        Kubernetes-style labels, at most 100 in a request. A key has up to 63 characters and an optional DNS prefix that ends in `/`.
        Keys that begin with `proxy-operator-` are reserved.
      additionalProperties:
        type: string
        maxLength: 63
        pattern: '^([A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?)?$'
      example: { team: crawlers, example.com/tier: gold }
      x-go-type: 'map[string]string'

    Duration:
      type: string
      description: A non-negative Go duration, which may begin with days, as in `1d12h`. The server stores days as hours.
      pattern: '^\+?(0|([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d)(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))*)$'
      example: 1h30m
      x-go-type: v1.Duration
      x-go-type-import: &v1 { name: v1, path: github.com/egressfleet/egressfleet/api/v1 }

    Proxy:
      type: object
      description: A proxy's desired and observed state.
      required: [metadata, spec]
      properties:
        metadata: { $ref: '#/components/schemas/Metadata' }
        spec: { $ref: '#/components/schemas/ProxySpec' }
        status: { $ref: '#/components/schemas/ProxyStatus' }
      x-go-type: v1.Proxy
      x-go-type-import: *v1

    ProxyInput:
      type: object
      description: The body of a PUT.
      required: [spec]
      additionalProperties: false
      properties:
        apiVersion: { type: string, description: 'As in a manifest: `egressfleet.io/v1`. It is not stored.' }
        kind: { type: string, enum: [Proxy] }
        metadata: { $ref: '#/components/schemas/MetadataInput' }
        spec: { $ref: '#/components/schemas/ProxySpec' }
        status:
          description: Ignored.
      x-go-type: v1.Proxy
      x-go-type-import: *v1

    ProxyList:
      type: object
      description: Proxies, sorted by namespace and name.
      required: [items]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Proxy' }
        continue:
          type: string
          description: The token of the next page; absent on the last page.

    Reason:
      type: string
      description: A note for the timeline, at most 1024 bytes.
      maxLength: 1024

    Why:
      type: object
      description: The optional body of replace, retry, resume and rotate.
      additionalProperties: false
      properties:
        reason: { $ref: '#/components/schemas/Reason' }
      x-go-type: v1.Why
      x-go-type-import: *v1

    Hold:
      type: object
      description: The optional body of hold.
      additionalProperties: false
      properties:
        reason:
          description: |
            A single CamelCase word becomes the reason of the `Held` condition; other text becomes its
            message.
          allOf: [{ $ref: '#/components/schemas/Reason' }]
        for:
          description: The duration, from 1s to one year. Omit it to hold until resumed.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.Hold
      x-go-type-import: *v1

    Timeline:
      type: object
      description: A proxy's recent events, oldest first.
      required: [items]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Event' }

    Event:
      type: object
      description: A transition or request. Fields may be added.
      required: [at, phase, reason]
      properties:
        at:
          type: string
          format: date-time
        phase: { $ref: '#/components/schemas/Phase' }
        reason:
          type: string
          description: A machine-readable CamelCase word.
          example: ReplaceRequested
        class:
          type: string
          description: The error class, if the event is a failure.
          example: Transient
        detail:
          type: string
          description: A human-readable description.
      x-go-type: v1.Event
      x-go-type-import: *v1

    Metadata:
      type: object
      description: The identity and labels of a proxy or Pool.
      required: [namespace, name]
      properties:
        namespace: { $ref: '#/components/schemas/Name' }
        name: { $ref: '#/components/schemas/Name' }
        uid:
          type: string
          description: Changes when the object is deleted and recreated.
          example: 0199c2d4-6b1e-7f3a-9c55-2f1e8a7d4b60
        generation:
          type: integer
          format: int64
          minimum: 1
          description: Incremented when the spec or labels change.
        labels: { $ref: '#/components/schemas/Labels' }
        createdAt:
          type: string
          format: date-time
        pool:
          description: The Pool, in the same namespace, of which a proxy is a member. It never changes.
          allOf: [{ $ref: '#/components/schemas/Name' }]
      x-go-type: v1.Metadata
      x-go-type-import: *v1

    MetadataInput:
      type: object
      description: Metadata in a PUT. Names are optional, and must match the path.
      additionalProperties: false
      properties:
        namespace: { $ref: '#/components/schemas/NameOfThePath' }
        name: { $ref: '#/components/schemas/NameOfThePath' }
        labels: { $ref: '#/components/schemas/Labels' }
        uid:
          description: Ignored.
        generation:
          description: Ignored.
        createdAt:
          description: Ignored.
        pool:
          description: Ignored.
      x-go-type: v1.Metadata
      x-go-type-import: *v1

    ProxySpec:
      type: object
      description: A proxy's desired state.
      required: [provider, port]
      additionalProperties: false
      properties:
        provider:
          description: The name of a configured provider. Immutable.
          allOf: [{ $ref: '#/components/schemas/Name' }]
          example: local
        placement: { $ref: '#/components/schemas/Placement' }
        cloudInit: { $ref: '#/components/schemas/CloudInit' }
        port:
          type: integer
          minimum: 1
          maximum: 65535
          description: The port on which the proxy listens.
          example: 3128
        healthCheck: { $ref: '#/components/schemas/HealthCheck' }
        deadlines: { $ref: '#/components/schemas/Deadlines' }
        authRef:
          description: |
            A secret that holds the proxy's login as `user:password`. The prober and the gateway send it, and
            the `local` and `kubernetes` providers enforce it. Changing it replaces the instance.
          allOf: [{ $ref: '#/components/schemas/SecretRef' }]
        tls:
          description: |
            A secret that holds the certificate that the proxy serves, as PEM. The prober and the gateway then
            connect by TLS and accept no other. Changing it replaces the instance.
          allOf: [{ $ref: '#/components/schemas/SecretRef' }]
        drainTimeout:
          description: |
            How long the instance keeps running after a planned delete or replace has taken it out of
            discovery and the gateway. 0 by default, and at most 24h.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.ProxySpec
      x-go-type-import: *v1

    Placement:
      type: object
      description: The instance's location, machine type and image. Each provider documents the fields it uses.
      additionalProperties: false
      properties:
        region: { type: string, maxLength: 253, example: europe-west1 }
        zone: { type: string, maxLength: 253, example: europe-west1-b }
        machineType: { type: string, maxLength: 253, example: e2-small }
        image: { type: string, maxLength: 253, example: debian-13 }
      x-go-type: v1.Placement
      x-go-type-import: *v1

    CloudInit:
      type: object
      description: |
        The instance's user data. Set at most one field. Responses replace literal content with
        `redacted:sha256:<hex>:<bytes>` in `inline`.
      additionalProperties: false
      maxProperties: 1
      properties:
        inline:
          type: string
          description: Text of at most 512 KiB. Use `secretRef` for more.
          example: "#cloud-config\npackages: [squid]\n"
        inlineBase64:
          type: string
          format: byte
          description: Binary data of at most 512 KiB, in standard base64.
        secretRef: { $ref: '#/components/schemas/SecretRef' }
      x-go-type: v1.CloudInit
      x-go-type-import: *v1

    SecretRef:
      type: object
      description: A reference to one key of a secret.
      required: [name, key]
      additionalProperties: false
      properties:
        name: { type: string, maxLength: 253, pattern: '^[A-Za-z0-9_-][A-Za-z0-9._-]*$', example: squid }
        key: { type: string, maxLength: 253, pattern: '^[A-Za-z0-9_-][A-Za-z0-9._-]*$', example: user-data }
        namespace:
          type: string
          description: The proxy's own namespace, to select one of its secrets. Omit it for a shared secret.
      x-go-type: v1.SecretRef
      x-go-type-import: *v1

    HealthCheck:
      type: object
      description: |
        Settings of the health probe, which runs once a minute. Without `replaceAfter`, an unhealthy proxy
        only leaves discovery until it recovers.
      additionalProperties: false
      properties:
        disabled: { type: boolean, default: false }
        target:
          type: string
          maxLength: 253
          description: The host or host:port to reach through the proxy, not a URL. Overrides the provider's target.
          example: probe.example.com:443
        replaceAfter:
          description: Replace the instance after it has been unhealthy for this long. The default is never.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        proxyAuthRef:
          description: The login for the prober and the gateway, if `spec.authRef` is not set.
          allOf: [{ $ref: '#/components/schemas/SecretRef' }]
      x-go-type: v1.HealthCheck
      x-go-type-import: *v1

    Deadlines:
      type: object
      description: Time limits. Exceeding one sets a condition, but does not stop the operation.
      additionalProperties: false
      properties:
        provisioning:
          description: Time to reach Running; 30m by default.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        firstHealthy:
          description: Time to pass the first probe; 15m by default.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        delete:
          description: Time to finish deleting, after any drain; 30m by default.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.Deadlines
      x-go-type-import: *v1

    Phase:
      type: string
      description: |
        - `Pending`: no instance yet
        - `Provisioning`: the instance is starting
        - `Running`: the instance is running and has an address
        - `Replacing`: the old instance is draining or being deleted
        - `Blocked`: provider calls have stopped; a running instance stays in service
        - `Deleting`: the proxy is being deleted
      enum: [Pending, Provisioning, Running, Replacing, Blocked, Deleting]
      x-go-type: v1.Phase
      x-go-type-import: *v1

    ProxyStatus:
      type: object
      description: A proxy's observed state. Fields may be added.
      properties:
        phase: { $ref: '#/components/schemas/Phase' }
        providerID:
          type: string
          description: The provider's opaque ID of the instance.
        ip:
          type: string
          description: The proxy's IPv4 or IPv6 address, without brackets.
          example: 203.0.113.7
        egressIP:
          type: string
          description: The address that target sites see, if known.
          example: 203.0.113.7
        healthy:
          type: boolean
          description: Absent until a probe has a verdict.
        held:
          type: boolean
          description: True while a hold keeps the proxy out of discovery.
        observedGeneration:
          type: integer
          format: int64
          description: The generation that this status reflects.
        specHash:
          type: string
          description: A hash of the spec from which the instance was created.
        conditions:
          type: array
          items: { $ref: '#/components/schemas/Condition' }
        since:
          type: string
          format: date-time
          description: When the phase began, or when its drain ended.
        nextAttemptAt:
          type: string
          format: date-time
          description: The time of the next automatic retry, if any.
        instanceCreatedAt:
          type: string
          format: date-time
        instanceSpec:
          type: object
          description: The instance's port, placement, authRef and tls, present while they differ from the spec's.
          properties:
            port: { type: integer }
            placement: { $ref: '#/components/schemas/Placement' }
            authRef: { $ref: '#/components/schemas/SecretRef' }
            tls: { $ref: '#/components/schemas/SecretRef' }
        awaitingProbe:
          type: boolean
          description: The instance is new and stays out of discovery until it passes a probe.
        replacements:
          type: integer
          description: Earlier instances of this proxy that reached Running.
        failedInstances:
          type: integer
          description: Consecutive instances that were replaced for bad health without ever passing a probe.
        machineType:
          type: string
          description: The type that the instance has, if its provider reports one.
        region:
          type: string
          description: The region that the instance is in, if its provider reports one.
        zone:
          type: string
          description: The zone that the instance is in, if its provider reports one.
        failure:
          type: object
          description: >-
            Why the proxy lacks a working instance, or cannot delete one. Unlike a condition, it lasts through the
            retries, and is the same whether the backend has refused a create at once or failed it later.
          required: [operation, reason, since]
          properties:
            operation: { type: string, description: '`create`, `delete`, or `run` for an instance that has run and is stuck.' }
            class: { type: string, description: The class of the provider's error. }
            reason: { type: string, example: QuotaExceeded }
            message: { type: string }
            since: { type: string, format: date-time }
        loginDigest:
          type: string
          description: A salted hash of the login that the instance was created with, if any.
        certificate:
          type: object
          description: The certificate that the instance was created with, if any.
          required: [sha256, notAfter]
          properties:
            sha256: { type: string, description: 'The SHA-256 of its DER encoding, in hex.' }
            notAfter: { type: string, format: date-time }
        drainUntil:
          type: string
          format: date-time
          description: Present while the instance drains. It is deleted at this time, unless a gateway extends the drain.
      x-go-type: v1.ProxyStatus
      x-go-type-import: *v1

    Condition:
      type: object
      description: One aspect of the state of a proxy or Pool.
      required: [type, status, reason, lastTransitionTime]
      properties:
        type:
          type: string
          description: |
            Of a proxy: `Provisioned`, `Healthy`, `Held`, `Deleting`, `OpenProxy`, `Adopted`, `ReplacementPending`,
            `ReplacementStopped`, or `Retiring` on a member that waits for its Pool to replace it. Of a Pool:
            `Available`, `Progressing`, `Stalled`, `SpreadDegraded`, `MembersStranded`, `MaxAgeExceeded`, `CertificateExpiring`,
            `MembersUnverified`, `ExitsReused`, `ExitsBanned`, `Idle` or `Deleting`. More may be added.
          example: Provisioned
        status: { $ref: '#/components/schemas/ConditionStatus' }
        reason:
          type: string
          description: A machine-readable CamelCase word.
          example: QuotaExceeded
        message:
          type: string
          description: A human-readable explanation, often quoting the backend.
        lastTransitionTime:
          type: string
          format: date-time
          description: When status or reason last changed.
      x-go-type: v1.Condition
      x-go-type-import: *v1

    ConditionStatus:
      type: string
      enum: ['True', 'False', 'Unknown']
      x-go-type: v1.ConditionStatus
      x-go-type-import: *v1

    Pool:
      type: object
      description: A Pool's desired and observed state.
      required: [kind, metadata, spec]
      properties:
        kind: { type: string, enum: [Pool] }
        metadata: { $ref: '#/components/schemas/Metadata' }
        spec: { $ref: '#/components/schemas/PoolSpec' }
        status: { $ref: '#/components/schemas/PoolStatus' }
      x-go-type: v1.Pool
      x-go-type-import: *v1

    PoolInput:
      type: object
      description: The body of a PUT.
      required: [spec]
      additionalProperties: false
      properties:
        apiVersion: { type: string, description: 'As in a manifest: `egressfleet.io/v1`. It is not stored.' }
        kind: { type: string, enum: [Pool] }
        metadata: { $ref: '#/components/schemas/MetadataInput' }
        spec: { $ref: '#/components/schemas/PoolSpec' }
        status:
          description: Ignored.
      x-go-type: v1.Pool
      x-go-type-import: *v1

    PoolList:
      type: object
      description: Pools, sorted by namespace and name.
      required: [items]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Pool' }
        continue:
          type: string
          description: The token of the next page; absent on the last page.
        missing:
          type: array
          description: Present on the first page if there are any, whatever the filters.
          items: { $ref: '#/components/schemas/MissingPool' }

    MissingPool:
      type: object
      description: |
        A Pool that has members but no longer exists, because its workflow was terminated or Temporal's
        database was lost. Nothing rotates or replenishes the members until the Pool is applied again.
      required: [namespace, name, members]
      properties:
        namespace: { $ref: '#/components/schemas/Name' }
        name: { $ref: '#/components/schemas/Name' }
        members:
          type: integer
          description: The number of members that the token may see.
      x-go-type: v1.MissingPool
      x-go-type-import: *v1

    PoolSpec:
      type: object
      description: A Pool's desired state.
      required: [replicas, template]
      additionalProperties: false
      properties:
        replicas: { $ref: '#/components/schemas/Replicas' }
        template: { $ref: '#/components/schemas/PoolTemplate' }
        spread:
          type: array
          description: Where members run. No two entries may have the same provider and placement.
          maxItems: 32
          items: { $ref: '#/components/schemas/SpreadEntry' }
        rotation: { $ref: '#/components/schemas/Rotation' }
        rollout: { $ref: '#/components/schemas/Rollout' }
        idle: { $ref: '#/components/schemas/Idle' }
        maxCreatesPerHour:
          type: integer
          minimum: 0
          maximum: 1000000
          description: Limits the members created in any hour. 0 selects a default that follows from the spec.
      x-go-type: v1.PoolSpec
      x-go-type-import: *v1

    Replicas:
      type: integer
      description: A number of members.
      minimum: 0
      maximum: 1000
      example: 20

    PoolTemplate:
      type: object
      description: The labels and spec of a Pool's members. A token's label selector applies to these labels.
      required: [spec]
      additionalProperties: false
      properties:
        labels: { $ref: '#/components/schemas/Labels' }
        spec: { $ref: '#/components/schemas/MemberSpec' }
      x-go-type: v1.PoolTemplate
      x-go-type-import: *v1

    MemberSpec:
      type: object
      description: |
        A ProxySpec whose provider is optional if every spread entry names one. `drainTimeout` is 60s by
        default, and `healthCheck.replaceAfter` 10m.
      required: [port]
      additionalProperties: false
      properties:
        provider: { $ref: '#/components/schemas/OptionalProvider' }
        placement: { $ref: '#/components/schemas/Placement' }
        cloudInit: { $ref: '#/components/schemas/CloudInit' }
        port: { type: integer, minimum: 1, maximum: 65535, example: 3128 }
        healthCheck: { $ref: '#/components/schemas/HealthCheck' }
        deadlines: { $ref: '#/components/schemas/Deadlines' }
        authRef: { $ref: '#/components/schemas/SecretRef' }
        tls: { $ref: '#/components/schemas/SecretRef' }
        drainTimeout: { $ref: '#/components/schemas/Duration' }
      x-go-type: v1.ProxySpec
      x-go-type-import: *v1

    OptionalProvider:
      type: string
      description: The name of a configured provider, or empty.
      maxLength: 63
      pattern: '^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)?$'
      example: local

    SpreadEntry:
      type: object
      description: |
        A provider and placement for members. It inherits what it leaves out from the template, except the
        placement of a template for another provider.
      additionalProperties: false
      properties:
        provider: { $ref: '#/components/schemas/OptionalProvider' }
        placement: { $ref: '#/components/schemas/Placement' }
        weight:
          type: integer
          minimum: 0
          maximum: 1000
          description: The entry's relative share of the replicas; 0 means 1.
        max:
          description: Limits the entry's share; 0 means no limit. A surge may exceed it.
          allOf: [{ $ref: '#/components/schemas/Replicas' }]
        standby:
          type: boolean
          description: |
            Gives the entry members only while the others cannot fill the Pool. At least one entry must not be a
            standby.
      x-go-type: v1.SpreadEntry
      x-go-type-import: *v1

    Rotation:
      type: object
      description: Replaces members by age and for bans.
      additionalProperties: false
      properties:
        maxAge:
          description: From 1m to 365d. The default is never.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        maxBans:
          type: integer
          minimum: 0
          maximum: 32
          description: Replaces a member once this many sites have banned its exit IP. The default, 0, is never.
          example: 1
      x-go-type: v1.Rotation
      x-go-type-import: *v1

    Rollout:
      type: object
      description: Limits how members are replaced. `maxSurge` and `maxUnavailable` must not both be 0.
      additionalProperties: false
      properties:
        maxSurge:
          description: |
            How many members may exist beyond the replicas, counting those being deleted. A percentage rounds
            up. The default is 25%.
          allOf: [{ $ref: '#/components/schemas/IntOrPercent' }]
        maxUnavailable:
          description: |
            How far a replacement may take the ready members below the replicas. A percentage rounds down. The
            default is 0.
          allOf: [{ $ref: '#/components/schemas/IntOrPercent' }]
        minReady:
          description: |
            How long a new member must stay ready before it replaces another, or completes a rollout. It gets
            traffic meanwhile. At most 24h, and less than `rotation.maxAge`. The default is 0.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.Rollout
      x-go-type-import: *v1

    IntOrPercent:
      description: A number of members, or a percentage of the replicas.
      oneOf:
        - { $ref: '#/components/schemas/Replicas' }
        - { type: string, pattern: '^(100|[0-9]{1,2})%$' }
      example: 25%
      x-go-type: v1.IntOrPercent
      x-go-type-import: *v1

    Idle:
      type: object
      description: Shrinks a Pool that no gateway or discovery client uses, until the next request.
      additionalProperties: false
      properties:
        after:
          description: From 1m to 365d. The default is never.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        replicas:
          description: The members to keep while idle; 0 by default. Requires `after`.
          allOf: [{ $ref: '#/components/schemas/Replicas' }]
      x-go-type: v1.Idle
      x-go-type-import: *v1

    Scale:
      type: object
      description: The body of scale.
      required: [replicas]
      additionalProperties: false
      properties:
        replicas: { $ref: '#/components/schemas/Replicas' }
      x-go-type: v1.Scale
      x-go-type-import: *v1

    PoolPhase:
      type: string
      description: |
        - `Progressing`: a requested change is under way
        - `Ready`: enough members are ready; rotation may be under way
        - `Degraded`: members that were ready no longer are
        - `Stalled`: needed members cannot be created or do not become ready; see the condition `Stalled`
        - `Idle`: the Pool has shrunk until the next request
        - `Deleting`: the Pool is being deleted
      enum: [Progressing, Ready, Degraded, Stalled, Idle, Deleting]
      x-go-type: v1.PoolPhase
      x-go-type-import: *v1

    PoolStatus:
      type: object
      description: A Pool's observed state. Fields may be added.
      required: [desiredReplicas, replicas, readyReplicas, updatedReplicas, deletingReplicas, distinctExitIPs]
      properties:
        phase: { $ref: '#/components/schemas/PoolPhase' }
        observedGeneration:
          type: integer
          format: int64
          description: The generation that this status reflects.
        desiredReplicas:
          type: integer
          description: '`spec.replicas`, or `spec.idle.replicas` while the Pool is idle.'
        replicas:
          type: integer
          description: The members, except those in `deletingReplicas`.
        readyReplicas: { type: integer }
        updatedReplicas:
          type: integer
          description: Members that have the current template and secrets, and are newer than the last rotate request.
        deletingReplicas:
          type: integer
          description: Members that are draining or being deleted.
        strandedReplicas:
          type: integer
          description: |
            Members that are down with most of their spread entry, or whose instance cannot be deleted; absent if
            there are none. Each is also in `replicas` or `deletingReplicas`.
        distinctExitIPs:
          type: integer
          description: The number of different exit IPs among the ready members.
        maxCreatesPerHour:
          type: integer
          description: The limit in effect.
        banningSite:
          type: string
          description: The site that the `ExitsBanned` condition is about.
          example: shop.example
        nextRotationAt:
          type: string
          format: date-time
          description: When the next member is due for replacement because of its age. It may then have to wait for room.
        spread:
          type: array
          description: One item for each spread entry, or one for the template if there is no spread.
          items: { $ref: '#/components/schemas/SpreadStatus' }
        places:
          type: array
          description: |
            Where the members run, as of the last change of this status. An idle Pool keeps the places that it had, and
            a request for one of them wakes it.
          maxItems: 64
          items:
            type: object
            required: [provider]
            properties:
              provider: { $ref: '#/components/schemas/Name' }
              region: { type: string }
              zone: { type: string }
        conditions:
          type: array
          items: { $ref: '#/components/schemas/Condition' }
      x-go-type: v1.PoolStatus
      x-go-type-import: *v1

    SpreadStatus:
      type: object
      description: The state of one spread entry. Fields may be added.
      required: [provider, replicas, readyReplicas]
      properties:
        provider: { $ref: '#/components/schemas/Name' }
        placement: { $ref: '#/components/schemas/Placement' }
        replicas: { type: integer }
        readyReplicas: { type: integer }
        reason:
          type: string
          description: Present while members fail here.
          example: QuotaExceeded
        message: { type: string }
        retryAt:
          type: string
          format: date-time
          description: When a failing entry is tried again.
        cause:
          type: string
          description: With the reason `CreateFailed`, the reason of the member's `status.failure`.
          example: QuotaExceeded
      x-go-type: v1.SpreadStatus
      x-go-type-import: *v1

    PoolTimeline:
      type: object
      description: A Pool's recent events, oldest first.
      required: [items]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/PoolEvent' }

    PoolEvent:
      type: object
      description: A change or request. Fields may be added.
      required: [at, reason]
      properties:
        at:
          type: string
          format: date-time
        reason:
          type: string
          description: A machine-readable CamelCase word.
        detail:
          type: string
          description: A human-readable description.
      x-go-type: v1.PoolEvent
      x-go-type-import: *v1

    DiscoveryFormat:
      type: string
      enum: [json, txt, prometheus, pac, csv, env]
      default: json

    PrometheusTargets:
      type: array
      description: A Prometheus HTTP service discovery response.
      items:
        type: object
        required: [targets, labels]
        additionalProperties: false
        properties:
          targets:
            type: array
            items: { type: string }
          labels:
            type: object
            additionalProperties: { type: string }

    Pick:
      type: object
      description: One proxy to use now. Fields may be added.
      required: [version, generatedAt, stale, proxy]
      properties:
        version: { type: string, enum: [v1] }
        generatedAt:
          type: string
          format: date-time
        stale: { type: boolean }
        ageSeconds: { type: integer }
        proxy:
          description: Null if no proxy is usable.
          type: object
          nullable: true
          allOf: [{ $ref: '#/components/schemas/Endpoint' }]
      x-go-type: v1.Pick
      x-go-type-import: *v1

    Report:
      type: object
      description: A client's report of a problem with a proxy at a site.
      additionalProperties: false
      required: [domain, kind]
      properties:
        proxy:
          type: string
          maxLength: 512
          description: |
            The proxy's URL from discovery, its `host:port` or `namespace/name`; or the gateway's
            `Proxy-Status` value, or its `next-hop` or `exit-ip`. Required unless `sticky` is given.
        domain:
          type: string
          minLength: 1
          maxLength: 512
          description: The site's host name, without scheme or port. A ban includes subdomains.
        kind:
          type: string
          enum: [banned, captcha, timeout, slow, rateLimited, denied, siteError]
        retryAfter:
          type: number
          minimum: 0
          description: With `rateLimited`, the site's `Retry-After` in seconds. Without it, the gateways back off exponentially.
        count:
          type: integer
          minimum: 0
          maximum: 10000
          description: With `denied` or `siteError`, the number of requests. The default is 1.
        egressIP:
          type: string
          description: |
            The address that the site saw, if known. The report is ignored if the proxy now has a different
            one.
        sticky:
          type: string
          maxLength: 1024
          description: |
            The sticky key with which to pick the next proxy. Without `proxy`, it is a gateway session id: the
            report is about that session's exit, and a ban moves the session to another.
      x-go-type: v1.Report
      x-go-type-import: *v1

    Reported:
      type: object
      description: The result of a report, and the next proxy. Fields may be added.
      required: [version, generatedAt, stale, counted, proxy]
      properties:
        version: { type: string, enum: [v1] }
        generatedAt:
          type: string
          format: date-time
        stale: { type: boolean }
        ageSeconds: { type: integer }
        counted:
          type: boolean
          description: False if the report was ignored or only forwarded.
        forwarded:
          type: boolean
          description: True if this process does not know the session's exit, and passed the ban on to the gateways.
        bannedUntil:
          type: string
          format: date-time
          description: When the domain's ban on the exit IP expires.
        proxy:
          description: Null for `rateLimited`, or if no proxy is usable, the session's exit is unknown, the list is over a minute old, or the token has only the `gateway` scope.
          type: object
          nullable: true
          allOf: [{ $ref: '#/components/schemas/Endpoint' }]
      x-go-type: v1.Reported
      x-go-type-import: *v1

    FleetStatus:
      type: object
      description: Whether the fleet is working, as far as the token may see it. Fields may be added.
      required: [at, pools, proxies, readyProxies, stale, problems]
      properties:
        at: { type: string, format: date-time }
        proxyURL: { type: string, description: "The gateway's URL, without a login." }
        pools:
          type: array
          items: { $ref: '#/components/schemas/PoolSummary' }
        proxies: { type: integer, description: 'Those that are not being deleted, including members.' }
        readyProxies: { type: integer }
        stale: { type: boolean, description: The Pools and proxies are out of date or unknown. A problem says why. }
        traffic: { $ref: '#/components/schemas/Traffic' }
        gateways:
          type: array
          items: { $ref: '#/components/schemas/Gateway' }
        monthlyCost: { type: string, description: 'An estimate for the instances, in words.' }
        costBound:
          type: string
          description: |
            The most that a month can cost under the providers' `maxInstances` and budgets, or why there is no bound,
            in words. Absent if nothing is billed, and for a restricted token.
        unchecked:
          type: string
          description: |
            What the health checks cannot show, as without a target, and how to change that, in words. It is not a
            problem, because the proxies may work.
        budgets:
          type: array
          items: { $ref: '#/components/schemas/Budget' }
        limits: { $ref: '#/components/schemas/SiteLimits' }
        runs:
          type: array
          description: |
            The calls of `egressfleet run` whose commands are running, oldest first. Absent for a restricted token.
          items: { $ref: '#/components/schemas/Run' }
        problems:
          type: array
          description: Worst first. All is well if there is none, and no run has a `shortfall`.
          items: { $ref: '#/components/schemas/FleetProblem' }
      x-go-type: v1.FleetStatus
      x-go-type-import: *v1

    Run:
      type: object
      description: What the command of an `egressfleet run` has got so far. Fields may be added.
      required: [startedAt, servedPages, missingPages]
      properties:
        program:
          type: string
          description: The command without its arguments, which may be secret. Absent if even its first word may be.
        startedAt: { type: string, format: date-time }
        servedPages: { type: integer, format: int64 }
        missingPages:
          type: integer
          format: int64
          description: Leaves out the requests that are under way. A retry can still get a missing page.
        shortfall:
          type: string
          description: |
            Why the run would exit with 123 if its command ended now, in words. Absent if it would exit with 0. It is
            not a problem, because the rest of the crawl may make up for it.
          example: no site has served a page
      x-go-type: v1.Run
      x-go-type-import: *v1

    PoolSummary:
      type: object
      description: A Pool in the status of the fleet.
      required: [namespace, name, phase, readyReplicas, desiredReplicas]
      properties:
        namespace: { type: string }
        name: { type: string }
        phase: { type: string, description: The phase of the Pool. }
        readyReplicas: { type: integer }
        desiredReplicas: { type: integer }
      x-go-type: v1.PoolSummary
      x-go-type-import: *v1

    FleetProblem:
      type: object
      description: Something that is wrong. Programs should read `severity`, `kind`, `key` and the subject; the texts may change.
      required: [severity, kind, summary, cause, next]
      properties:
        severity: { type: string, description: '`critical`, or `warning` if the crawl goes on.' }
        kind: { type: string, description: 'One word, such as `SitePaused`. More may be added.' }
        key:
          type: string
          description: Stays the same while the problem lasts. Compare it, but do not take it apart.
          example: InvalidEdit/providers
        summary: { type: string, description: What is wrong. }
        cause: { type: string }
        next: { type: string, description: The step that fixes it. }
        since: { type: string, format: date-time }
        pool: { type: string, description: 'The Pool that it is about, as namespace/name.' }
        proxy: { type: string, description: 'The proxy that it is about, as namespace/name.' }
        provider: { type: string }
        site: { type: string }
        token: { type: string, description: The name of the token that it is about. }
        gateway: { type: string }
      x-go-type: v1.FleetProblem
      x-go-type-import: *v1

    Statistics:
      type: object
      description: The traffic that the gateways have carried. Fields may be added.
      required: [since, total, sites, exits, tokens, siteCount, forgottenRequests]
      properties:
        since: { type: string, format: date-time, description: When counting began. }
        token: { type: string, description: Set if every figure covers only the traffic of this token. }
        total: { $ref: '#/components/schemas/Traffic' }
        sites:
          type: array
          items: { $ref: '#/components/schemas/SiteTraffic' }
        exits:
          type: array
          items: { $ref: '#/components/schemas/Traffic' }
        tokens:
          type: array
          items: { $ref: '#/components/schemas/Traffic' }
        siteCount: { type: integer, description: 'The number of selected sites, including those beyond the limit.' }
        forgottenRequests:
          type: integer
          format: int64
          description: The requests in the total whose sites have made room for others.
        providerBytes:
          type: object
          description: The bytes of the total by provider. Those of list entries have the empty key.
          additionalProperties: { type: integer, format: int64 }
        ejected:
          type: array
          description: The exits that a gateway has stopped using for every site because they fail, up to the limit.
          items: { $ref: '#/components/schemas/ExitState' }
        history: { $ref: '#/components/schemas/TrafficHistory' }
        gateways:
          type: array
          items: { $ref: '#/components/schemas/Gateway' }
        budgets:
          type: array
          description: |
            Every budget. If `token` is set, only that token's, and those that stop a provider which it may use.
          items: { $ref: '#/components/schemas/Budget' }
        limits: { $ref: '#/components/schemas/SiteLimits' }
        sitesOverflowedAt:
          type: string
          format: date-time
          description: >-
            When a gateway last fetched a robots.txt again, or held a request back, because it had no room within
            `gateway.maxSites`. Absent if that was not in the last 10 minutes.
        unreachablePeers:
          type: array
          description: The gateways with which another one should share limits, but cannot. Absent if `token` is set.
          items: { $ref: '#/components/schemas/Gateway' }
        signing: { $ref: '#/components/schemas/Signing' }
        rejections:
          type: array
          description: |
            The recent requests that a gateway turned away without counting them for a site, the most frequent first.
          items: { $ref: '#/components/schemas/Rejection' }
        unenforced:
          type: array
          description: The recent traffic that passed where a limit of its site could not be enforced, the latest first.
          items: { $ref: '#/components/schemas/UnenforcedTraffic' }
        listEntries:
          type: array
          description: The first entries of the list of upstreams that the token may use, beginning with the unused ones.
          items: { $ref: '#/components/schemas/ExitState' }
        listEntryCount: { type: integer, description: 'The number of those entries, including those beyond the limit.' }
      x-go-type: v1.Statistics
      x-go-type-import: *v1

    Rejection:
      type: object
      description: The requests of one client that a gateway turned away for one reason in the last 10 minutes.
      required: [client, error, count, lastAt]
      properties:
        client: { type: string, description: Its IP address. }
        token: { type: string, description: "The token's name. Absent unless the login was accepted." }
        error: { type: string, description: 'What was wrong, such as the password, and the fix.' }
        count: { type: integer, format: int64 }
        lastAt: { type: string, format: date-time }
      x-go-type: v1.Rejection
      x-go-type-import: *v1

    UnenforcedTraffic:
      type: object
      description: The tunnels of one token to one host in which one limit could not be enforced.
      required: [host, token, limit, lastAt]
      properties:
        host: { type: string }
        token: { type: string }
        limit: { type: string, description: '`rate`, `crawlDelay`, `concurrency` or `robotsPaths`. More may be added.' }
        lastAt: { type: string, format: date-time }
      x-go-type: v1.UnenforcedTraffic
      x-go-type-import: *v1

    Signing:
      type: object
      description: What is wrong with the signatures of Web Bot Auth. Absent if nothing is.
      properties:
        directoryError: { type: string, description: 'What is wrong with the published key directory, and the fix.' }
        unverifiable:
          type: boolean
          description: That error keeps sites from verifying requests, or from trusting them.
        unsigned:
          type: array
          description: The recent traffic that went unsigned although its site's rule has `sign`, the latest first.
          items: { $ref: '#/components/schemas/UnsignedTraffic' }
      x-go-type: v1.Signing
      x-go-type-import: *v1

    UnsignedTraffic:
      type: object
      description: The requests of one token to one host that were not signed for one reason.
      required: [host, token, reason, lastAt]
      properties:
        host: { type: string }
        token: { type: string }
        reason: { type: string, description: '`tunnel`, `plainHTTP` or `token`. More may be added.' }
        lastAt: { type: string, format: date-time }
      x-go-type: v1.UnsignedTraffic
      x-go-type-import: *v1

    Budget:
      type: object
      description: An entry of `gateway.budgets` with its usage. It has either `provider` or `token`.
      required: [per, bytes, usedBytes, resetsAt, state]
      properties:
        provider: { type: string, description: '`static` is the list of upstreams.' }
        token: { type: string, description: The token's name. }
        per: { type: string, description: '`day` or `month`.' }
        bytes: { type: integer, format: int64, description: The limit. }
        usedBytes: { type: integer, format: int64, description: 'In this period, by all gateways.' }
        resetsAt: { type: string, format: date-time }
        state:
          type: string
          description: '`ok`, `warning` from 80%, `spent`, or `unknown`, which stops traffic as `spent` does.'
        loading:
          type: boolean
          description: The usage is unknown only because the gateway has just started. Requests wait for it.
        error: { type: string, description: 'What is wrong, such as usage that cannot be saved, and the fix.' }
        cost:
          type: object
          description: The estimated cost of `usedBytes` by currency, if the provider's price is known.
          additionalProperties: { type: number }
      x-go-type: v1.Budget
      x-go-type-import: *v1

    SiteLimits:
      type: object
      description: A summary of what `gateway.sites` forbids or shares. Fields may be added.
      properties:
        deniedSites: { type: integer, description: 'The rules with `deny`, apart from that for `*`.' }
        deniesByDefault: { type: boolean, description: 'The rule for `*` has `deny`.' }
        exitRules: { type: integer, description: 'The rules that have or inherit `exits`.' }
        robotsAgent:
          type: string
          description: The name for which robots.txt is read, or `*`. Absent if no rule obeys robots.txt.
        sharedRate: { type: boolean, description: 'The setting `gateway.sharedRate`.' }
        signedAs: { type: string, description: 'The setting `gateway.identity.directory`. Absent if no rule has `sign`.' }
        heldSite:
          type: string
          description: The latest site for which a request has waited under the built-in rate, within 10 minutes.
      x-go-type: v1.SiteLimits
      x-go-type-import: *v1

    Losses:
      type: object
      description: |
        The requests of the last 10 minutes that the fleet itself has kept from their sites. Only a token has them.
        Each request of a client counts once, however many attempts it has taken.
      required: [requests, inQueue, withoutExit]
      properties:
        requests:
          type: integer
          format: int64
          description: The lost requests and all others, apart from those that a rule refused or the gateway turned away.
        inQueue: { type: integer, format: int64, description: Those given up while they waited for a turn. }
        withoutExit: { type: integer, format: int64, description: Those for which no exit was working. }
      x-go-type: v1.Losses
      x-go-type-import: *v1

    Slowdown:
      type: object
      description: |
        The lower pace that a gateway keeps at a site because of its refusals, or because it is slow to answer. After
        refusals, a site has it if the slowdown began five minutes ago or more, and leaves less than half of the usual
        rate. A slow site has it after one minute, if it has lost over a fifth of its rate and a request has waited.
        Of several gateways, it is that of the slowest.
      required: [spacingSeconds]
      properties:
        spacingSeconds: { type: number, description: The time between two requests. }
        usualSpacingSeconds:
          type: number
          description: The time that the site's rule and its `Crawl-delay` ask for. Absent if there is neither.
        since: { type: string, format: date-time }
        status: { type: integer, description: The status of the latest refusal. Absent if it is unknown. }
        responseSeconds:
          type: number
          description: The site's usual time to the first byte. Present only if that is the cause.
      x-go-type: v1.Slowdown
      x-go-type-import: *v1

    SubdomainRate:
      type: object
      description: The rate in the rule of a subdomain whose requests also count toward the limits of its site.
      required: [domain, rateLimit]
      properties:
        domain: { type: string }
        rateLimit: { type: number, description: Requests a second. }
        rateLimitShared: { type: boolean, description: 'The gateways keep `rateLimit` together.' }
      x-go-type: v1.SubdomainRate
      x-go-type-import: *v1

    RobotsFile:
      type: object
      description: What the gateway knows of the robots.txt of one origin.
      required: [origin, fetchedAt]
      properties:
        origin: { type: string, description: 'Such as `https://shop.example`.' }
        fetchedAt: { type: string, format: date-time }
        delaySeconds: { type: number, description: Its Crawl-delay. }
        disallowsAll: { type: boolean, description: No page may be fetched. }
        error:
          type: string
          description: >-
            Why the latest fetch failed. Unless an earlier copy is in use, `disallowsAll` or `rulesUnknown` is then set.
        refusedStatus: { type: integer, description: 'The status, such as 403, with which the site refused the latest fetch.' }
        rulesUnknown:
          type: boolean
          description: >-
            The site has refused the file, and there is no earlier copy. No path is checked, and only the exits that
            were refused carry requests to the origin.
      x-go-type: v1.RobotsFile
      x-go-type-import: *v1

    Gateway:
      type: object
      description: A gateway process that was asked. The response leaves out one that has an `error`.
      required: [name]
      properties:
        name: { type: string, description: 'Its host:port.' }
        error: { type: string, description: Why it did not answer. }
      x-go-type: v1.Gateway
      x-go-type-import: *v1

    TrafficHistory:
      type: object
      description: The last 24 hours of the selected site or proxy, or else of the total.
      required: [stepSeconds, points]
      properties:
        stepSeconds: { type: integer }
        points:
          type: array
          description: The steps with traffic, oldest first. The last may still be being counted.
          items: { $ref: '#/components/schemas/TrafficPoint' }
      x-go-type: v1.TrafficHistory
      x-go-type-import: *v1

    TrafficPoint:
      type: object
      description: The traffic of one step.
      required: [at, requests, failures, bytes]
      properties:
        at: { type: string, format: date-time, description: When the step began. }
        requests: { type: integer, format: int64 }
        failures: { type: integer, format: int64 }
        bytes: { type: integer, format: int64, description: In both directions. }
      x-go-type: v1.TrafficPoint
      x-go-type-import: *v1

    Traffic:
      type: object
      description: |
        The requests of a site, an exit or a token. A request is an attempt through an exit (a plain request or
        a tunnel), a later request in a tunnel, or a request that got no exit. Fields may be added.
      required: [requests, failures, recentRequests, recentFailures, sentBytes, receivedBytes, cost, unpricedBytes]
      properties:
        name: &name { type: string, description: "A site, an exit IP, a list entry's ID or a token's name." }
        proxy: &proxy { type: string, description: 'For an exit of the fleet, its proxy as namespace/name.' }
        address: &address { type: string, description: "A list entry's host:port. Absent if `token` is set." }
        requests: &requests { type: integer, format: int64 }
        failures: &failures
          type: object
          description: |
            Failed requests by cause: `denied`, `rateLimited`, `siteError`, `exitError`, `notSent` or `canceled`.
          additionalProperties: { type: integer, format: int64 }
        statuses: &statuses
          type: object
          description: The site's responses by their status, such as `200`. A tunnel hides most of its own.
          additionalProperties: { type: integer, format: int64 }
        cause: &cause { type: string, description: "The most frequent among the latest failures, if any is recent." }
        recentRequests: &recentRequests
          type: array
          description: The requests of the last 10 minutes in steps of 30 seconds, oldest first.
          items: { type: integer, format: int64 }
        recentFailures: &recentFailures
          type: array
          description: The failures in the same steps.
          items: { type: integer, format: int64 }
        recentBytes: &recentBytes
          type: array
          description: The bytes of both directions in the same steps. Only a total or a site has it.
          items: { type: integer, format: int64 }
        recentLosses: &recentLosses { $ref: '#/components/schemas/Losses' }
        hiddenAt: &hiddenAt
          type: string
          format: date-time
          description: When a tunnel was last in use. The gateway cannot see whether the requests in one fail.
        uncountedAt: &uncountedAt
          type: string
          format: date-time
          description: |
            When a tunnel that may carry HTTP/2 was last in use. Its requests cannot be counted, so there may have been
            more than `requests`.
        failingSince: &failingSince { type: string, format: date-time, description: When the current run of failures began. }
        refusals: &refusals
          type: object
          description: |
            What a rule did not allow, by `deny`, `sites`, `exits`, `robots` or `budget`, and by `pause` if the
            client has asked not to wait for one. More may be added. A refusal is neither a request nor a failure.
          additionalProperties: { type: integer, format: int64 }
        lastRefusals: &lastRefusals
          type: object
          description: The time of each rule's latest refusal, if that was in the last 10 minutes.
          additionalProperties: { type: string, format: date-time }
        medianSeconds: &medianSeconds
          type: number
          description: The time until the latest responses began or tunnels opened. Absent if there were none.
        p95Seconds: &p95Seconds { type: number, description: The 95th percentile of the same times. }
        sentBytes: &sentBytes { type: integer, format: int64, description: 'Bodies and tunnel bytes, without plain HTTP headers.' }
        receivedBytes: &receivedBytes { type: integer, format: int64 }
        cost: &cost
          type: object
          description: The estimated cost by currency, before tax and included traffic. It leaves out `unpricedBytes`.
          additionalProperties: { type: number }
        unpricedBytes: &unpricedBytes { type: integer, format: int64, description: The bytes whose price is unknown. }
      x-go-type: v1.Traffic
      x-go-type-import: *v1

    SiteTraffic:
      type: object
      description: The traffic to a site, and through each of its exits.
      required:
        [name, requests, failures, recentRequests, recentFailures, sentBytes, receivedBytes, cost, unpricedBytes, exits]
      properties:
        # The fields of Traffic, one by one, because YAML 1.2 has no merge key.
        name: *name
        proxy: *proxy
        address: *address
        requests: *requests
        failures: *failures
        statuses: *statuses
        cause: *cause
        recentRequests: *recentRequests
        recentFailures: *recentFailures
        recentBytes: *recentBytes
        recentLosses: *recentLosses
        hiddenAt: *hiddenAt
        uncountedAt: *uncountedAt
        failingSince: *failingSince
        refusals: *refusals
        lastRefusals: *lastRefusals
        medianSeconds: *medianSeconds
        p95Seconds: *p95Seconds
        sentBytes: *sentBytes
        receivedBytes: *receivedBytes
        cost: *cost
        unpricedBytes: *unpricedBytes
        exits:
          type: array
          items: { $ref: '#/components/schemas/Traffic' }
        pausedUntil: { type: string, format: date-time, description: Set while the site is paused. }
        pausedAfterErrors:
          type: boolean
          description: The site has not asked for that pause, but has answered with a status from 500 to 504 without `Retry-After`.
        slowdown: { $ref: '#/components/schemas/Slowdown' }
        share:
          type: number
          description: The largest part that the site has in the recent requests and refusals of one token or run, up to 1.
        rate: { type: number, description: The requests a second that were sent in about the last minute. }
        rateLimit:
          type: number
          description: The requests a second that the strictest of the site's limits allows now.
        rateLimitSource:
          type: string
          description: >-
            Which limit that is: `builtIn`, `rule`, `siteRate`, `crawlDelay` for the delays of the hosts in use, added up,
            `slowdown` after a pause, or `responseTime` at a site that is slow to answer.
        rateLimitParent:
          type: string
          description: Set if `rateLimit` is that of a parent domain, whose other hosts count toward it too.
        assetRateLimit:
          type: number
          description: >-
            The rule's `assetRate`, toward which the images, scripts, styles and fonts of pages count in place of its
            `rate`. It is lower while they are slow to come. A `Crawl-delay` and the slowdown after a pause still cover them.
        subdomainRates:
          type: array
          description: The subdomains that keep a lower rate within the site's, sorted by domain.
          items: { $ref: '#/components/schemas/SubdomainRate' }
        rateLimitShared: { type: boolean, description: 'The gateways keep `rateLimit` together.' }
        denied: { type: boolean, description: "The site's rule has `deny`." }
        exitSelector: { type: string, description: "The `exits` of the site's rule, such as `pool-fixed`." }
        signed: { type: boolean, description: "The site's rule has `sign`." }
        robots:
          type: array
          description: Up to 10 of the site's robots.txt files that the gateway obeys, the strictest first.
          items: { $ref: '#/components/schemas/RobotsFile' }
        unenforced:
          type: array
          description: The site's limits that could not be enforced on some recent traffic, as in `UnenforcedTraffic`.
          items: { type: string }
        exitStates:
          type: array
          description: Every exit that the token may use. It is set only if the parameter `site` is.
          items: { $ref: '#/components/schemas/ExitState' }
      x-go-type: v1.SiteTraffic
      x-go-type-import: *v1

    ExitState:
      type: object
      description: Whether the gateway uses an exit for a site.
      required: [name]
      properties:
        name: { type: string, description: "An exit IP or a list entry's ID. Empty for a proxy without an address." }
        proxy: { type: string, description: 'For an exit of the fleet, its proxy as namespace/name.' }
        address: { type: string, description: "A list entry's host:port. Absent if `token` is set." }
        reason: { type: string, description: 'One word for why the exit is not used. Absent if it is in use.' }
        message: { type: string, description: The reason as a short phrase. }
        until: { type: string, format: date-time, description: 'When the reason ends by itself, if that is known.' }
      x-go-type: v1.ExitState
      x-go-type-import: *v1

    SiteSelector:
      type: object
      description: Names a site.
      additionalProperties: false
      required: [site]
      properties:
        site: { type: string, description: Any host of the site. }
      x-go-type: v1.SiteSelector
      x-go-type-import: *v1

    Unpaused:
      type: object
      description: The result of lifting a pause.
      required: [site, exits]
      properties:
        site: { type: string }
        pausedUntil:
          type: string
          format: date-time
          description: When the lifted pause would have ended. Absent if the site was not paused.
        exits: { type: integer, description: The exits whose own pause for the site was lifted. }
        spacingSeconds:
          type: number
          description: The time between requests under the slowdown that was ended. Absent if the site had none.
        slowedExits: { type: integer, description: The exits whose own slowdown for the site was ended. }
        gateways:
          type: array
          items: { $ref: '#/components/schemas/Gateway' }
      x-go-type: v1.Unpaused
      x-go-type-import: *v1

    GatewayRequestList:
      type: object
      description: The latest requests of the gateways' clients.
      required: [items, cursor]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/GatewayRequest' }
        cursor: { type: string, description: 'Given as `after`, it selects the requests that follow this list.' }
        missed: { type: boolean, description: Requests that followed `after` may have been dropped. }
        since:
          type: string
          format: date-time
          description: When the gateway started; it keeps no earlier request. Of several gateways, the latest start.
        token: { type: string, description: Set if the list has only the requests of this token. }
        gateways:
          type: array
          items: { $ref: '#/components/schemas/Gateway' }
      x-go-type: v1.GatewayRequestList
      x-go-type-import: *v1

    GatewayRequest:
      type: object
      description: What became of a client's request or tunnel. Fields may be added.
      required: [at, failed, attempts, waitSeconds, seconds]
      properties:
        at: { type: string, format: date-time, description: When it arrived. }
        token: { type: string, description: The name of the client's token. }
        host: { type: string }
        tunnel: { type: boolean, description: 'CONNECT or SOCKS5, whose status says only whether the tunnel opened.' }
        status: { type: integer, description: 'What the client got. Absent if it left first.' }
        failed: { type: boolean }
        error: { type: string, description: Why the gateway answered in place of the site. }
        rule: { type: string, description: 'The rule that refused it, as in `refusals`. `failed` is then true.' }
        attempts:
          type: array
          description: The exits that were tried, in order.
          items: { $ref: '#/components/schemas/Attempt' }
        waitSeconds: { type: number, description: 'The time spent waiting for a limit, a pause or a Pool.' }
        seconds: { type: number, description: 'The time until the response began, including the wait.' }
        gateway: { type: string, description: 'The gateway that took it, if there are several.' }
      x-go-type: v1.GatewayRequest
      x-go-type-import: *v1

    Attempt:
      type: object
      description: One try through an exit.
      required: [exit]
      properties:
        exit: { type: string, description: "An exit IP or a list entry's ID." }
        proxy: { type: string, description: 'For an exit of the fleet, its proxy as namespace/name.' }
        error: { type: string, description: Why it failed. }
      x-go-type: v1.Attempt
      x-go-type-import: *v1

    Ban:
      type: object
      description: A site's refusal of an exit. Fields may be added.
      required: [domain, exit, until]
      properties:
        domain: { type: string, description: The ban also covers its subdomains. }
        exit: { type: string, description: 'An exit IP, or the ID of a proxy list entry.' }
        until: { type: string, format: date-time }
        proxies:
          type: array
          description: The visible proxies that now have the exit IP, as namespace/name.
          items: { type: string }
      x-go-type: v1.Ban
      x-go-type-import: *v1

    BanList:
      type: object
      description: The bans that a process applies.
      required: [items, stale]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Ban' }
        stale: { type: boolean, description: The stored bans or the proxies could not be refreshed. }
      x-go-type: v1.BanList
      x-go-type-import: *v1

    BanSelector:
      type: object
      description: Selects the bans that match all given fields.
      additionalProperties: false
      required: [domain]
      properties:
        domain: { type: string, description: 'The domain of the ban. It does not match parent domains or subdomains.' }
        exit: { type: string, description: 'An exit IP, or the ID of a proxy list entry.' }
        namespace: { type: string, description: 'Only exits of proxies in this namespace.' }
        pool: { type: string, description: 'Only exits of the members of Pools with this name.' }
        proxy: { type: string, description: 'Only exits of proxies with this name.' }
      x-go-type: v1.BanSelector
      x-go-type-import: *v1

    LiftedBans:
      type: object
      description: The result of lifting bans.
      required: [items, pending, remaining]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Ban' }
        pending:
          type: boolean
          description: Temporal has stored the lift, but other processes keep the bans until a worker applies it.
        remaining: { type: integer, description: The number of selected bans that need another request. }
      x-go-type: v1.LiftedBans
      x-go-type-import: *v1

    Discovery:
      type: object
      description: The proxies that clients may use now. Fields may be added.
      required: [version, generatedAt, stale, proxies]
      properties:
        version:
          type: string
          enum: [v1]
          description: The schema version. Within a version, fields are only added.
        generatedAt:
          type: string
          format: date-time
          description: When the list was refreshed.
        stale:
          type: boolean
          description: True if the latest refresh failed or is overdue.
        ageSeconds:
          type: integer
          description: The age of a stale list.
        proxies:
          type: array
          items: { $ref: '#/components/schemas/Endpoint' }
      x-go-type: v1.Discovery
      x-go-type-import: *v1

    Endpoint:
      type: object
      description: One proxy as clients see it. Fields may be added.
      required: [namespace, name, uid, provider, ip, port, url, healthy]
      properties:
        namespace: { $ref: '#/components/schemas/Name' }
        name: { $ref: '#/components/schemas/Name' }
        uid: { type: string }
        provider: { $ref: '#/components/schemas/Name' }
        region: { type: string }
        zone: { type: string }
        ip:
          type: string
          description: IPv4, or IPv6 without brackets.
          example: 203.0.113.7
        port: { type: integer, minimum: 1, maximum: 65535, example: 3128 }
        url:
          type: string
          pattern: '^https?://'
          description: The proxy URL for clients, `https` only if the proxy has `spec.tls`. An IPv6 address is in brackets.
          example: http://203.0.113.7:3128
        egressIP:
          type: string
          description: The address that target sites see, if known.
        healthy:
          type: boolean
          description: False if the proxy is unhealthy or awaiting its first probe.
        unprobed:
          type: boolean
          description: True while no probe has reached a verdict.
        leaveAt:
          type: string
          format: date-time
          description: When the instance will be replaced unless it recovers. Close connections before then.
        labels: { $ref: '#/components/schemas/Labels' }
        pool:
          description: The Pool of which the proxy is a member, if any.
          allOf: [{ $ref: '#/components/schemas/Name' }]
        certificateSHA256:
          type: string
          description: The fingerprint, in hex, of the only certificate to accept at an `https` URL.
      x-go-type: v1.Endpoint
      x-go-type-import: *v1

    ProviderList:
      type: object
      description: The providers of one process. Fields may be added.
      required: [configuration, items, checks]
      properties:
        configuration: { $ref: '#/components/schemas/ProviderConfiguration' }
        items:
          type: array
          items: { $ref: '#/components/schemas/Provider' }
        checks: { $ref: '#/components/schemas/ProviderChecks' }
      x-go-type: v1.ProviderList
      x-go-type-import: *v1

    ProviderChecks:
      type: object
      description: The freshness of the provider checks. Fields may be added.
      properties:
        checkedAt:
          type: string
          format: date-time
          description: The time of the latest known check.
        firstAt:
          type: string
          format: date-time
          description: When the first check is due. Present only while that check is pending.
        error:
          type: string
          description: Why the checks are missing or could not be refreshed.
          example: 'schedule provider-check: no run that is kept has ended well'
      x-go-type: v1.ProviderChecks
      x-go-type-import: *v1

    ProviderCheck:
      type: object
      description: A provider's latest check. Fields may be added.
      required: [supported, checkedAt]
      properties:
        supported:
          type: boolean
          description: Whether the provider implements a check. False is not a failure.
        checkedAt:
          type: string
          format: date-time
        targets:
          type: array
          description: The results per target, in a stable order.
          items: { $ref: '#/components/schemas/ProviderTarget' }
        unlisted:
          type: integer
          description: The number of targets omitted from a truncated list.
      x-go-type: v1.ProviderCheck
      x-go-type-import: *v1

    ProviderTarget:
      type: object
      description: A checked part of a backend, such as a zone or a host. Fields may be added.
      required: [target, ready, reason]
      properties:
        target: { type: string, example: europe-west1-b }
        ready: { type: boolean }
        reason:
          type: string
          description: |
            `Reachable`, `Timeout`, `Unreachable`, `Unauthorized`, `Forbidden`, `APIError`, `Panicked` or a
            provider-specific reason.
          example: Reachable
        message: { type: string }
        details:
          type: object
          description: Diagnostic details.
          additionalProperties: { type: string }
          example: { cpus: 24 of 32 }
      x-go-type: v1.ProviderTarget
      x-go-type-import: *v1

    ProviderConfiguration:
      type: object
      description: The state of the providers file. Fields may be added.
      required: [state, file]
      properties:
        state:
          type: string
          description: |
            - `Loaded`: the items match the file
            - `Retained`: the file is invalid; the items come from its last valid version
            - `Failed`: the file is invalid and has never loaded
          enum: [Loaded, Retained, Failed]
        file:
          type: string
          description: The file's base name.
          example: providers.yaml
        loadedAt:
          type: string
          format: date-time
          description: When the items were loaded.
        error:
          type: string
          description: Why the file is invalid, if it is.
          example: 'providers.yaml: providers[1].name: "Gcp" is not a DNS label'
        since:
          type: string
          format: date-time
          description: When the file became invalid.
      x-go-type: v1.ProviderConfiguration
      x-go-type-import: *v1

    Provider:
      type: object
      description: One configured provider. Fields may be added.
      required: [name, type, loadedAt]
      properties:
        name: { $ref: '#/components/schemas/Name' }
        type:
          type: string
          description: The backend type.
          example: local
        profile:
          type: object
          description: The provider's declared behaviour, by axis of the provider contract.
          additionalProperties: { type: string }
          example: { create-return: submit, quota: detected }
        loadedAt:
          type: string
          format: date-time
          description: When the provider was constructed. Reloads that leave it unchanged keep this time.
        check:
          description: Absent until the provider has been checked.
          allOf: [{ $ref: '#/components/schemas/ProviderCheck' }]
        prices:
          description: Absent if none are known.
          allOf: [{ $ref: '#/components/schemas/ProviderPrices' }]
        maxInstances:
          type: integer
          description: The most instances that the provider may have. Absent if there is no ceiling.
      x-go-type: v1.Provider
      x-go-type-import: *v1

    ProviderPrices:
      type: object
      description: |
        What a provider's instances cost, before tax: from its backend as of the latest check, or else from
        its `price` block. Fields may be added.
      properties:
        currency:
          type: string
          description: An ISO 4217 code. Absent if nothing is billed or no amount is known.
          example: USD
        source: { type: string, example: the providers file }
        asOf:
          type: string
          description: The date of the prices.
          example: '2026-12-01'
        defaultMachineTypes:
          type: array
          description: The machine types that an instance may get if its placement names none.
          items: { type: string }
        machineTypes:
          type: object
          description: The prices by machine type.
          additionalProperties: { $ref: '#/components/schemas/InstancePrice' }
        other:
          description: The price of every type that `machineTypes` lacks.
          allOf: [{ $ref: '#/components/schemas/InstancePrice' }]
        places:
          type: array
          description: The only regions and zones in which the prices hold. Absent if they hold in all that the provider uses.
          items: { type: string }
        error:
          type: string
          description: Why the backend gave no prices. Any amounts are then from the `price` block.
      x-go-type: v1.ProviderPrices
      x-go-type-import: *v1

    InstancePrice:
      type: object
      description: What one instance costs. An absent amount is unknown, not zero. Fields may be added.
      properties:
        instance:
          type: number
          description: A month, with its disk.
          example: 8.23
        address:
          type: number
          description: A month, for its public IPv4 address.
          example: 3.65
        trafficPerTB:
          type: number
          description: A terabyte of outbound traffic beyond `includedTB`.
          example: 90
        includedTB:
          type: number
          description: The outbound traffic that costs nothing in a month. Absent means none.
      x-go-type: v1.InstancePrice
      x-go-type-import: *v1

    Health:
      type: object
      required: [status]
      properties:
        status:
          type: string
          description: Always `ok`; failures return a problem document.
          enum: [ok]

    Problem:
      type: object
      description: An RFC 9457 problem document.
      required: [type, title, status, detail, instance]
      properties:
        type:
          type: string
          x-order: 1
          format: uri
          description: |
            A stable identifier of the problem type. One of `urn:egressfleet:problem:` followed by
            `malformed-request`, `wrong-type`, `unknown-field`, `duplicate-field`, `missing-parameter`,
            `invalid-field`, `not-found`, `no-such-route`, `method-not-allowed`, `body-too-slow`, `conflict`,
            `body-too-large`, `unsupported-media-type`, `unavailable`, `not-ready`, `pool-starting`,
            `discovery-unknown`, `providers-unknown`, `no-gateway`, `unauthenticated`, `forbidden`, `too-many-requests`,
            `precondition-failed` or `internal`.
          pattern: '^urn:egressfleet:problem:[a-z-]+$'
          example: urn:egressfleet:problem:invalid-field
        title:
          type: string
          x-order: 2
          description: A short summary of the problem type.
        status:
          type: integer
          x-order: 3
          minimum: 400
          maximum: 599
          description: The HTTP status code.
        detail:
          type: string
          x-order: 4
          description: An explanation specific to this request.
        instance:
          type: string
          x-order: 5
          format: uri-reference
          description: The request path.
        field:
          type: string
          x-order: 6
          description: |
            The offending body field (`spec.placement.zone`), query parameter or header. `body` means the
            whole body.
          example: spec.port
        value:
          type: string
          x-order: 7
          x-go-type-skip-optional-pointer: false
          description: |
            The offending value, truncated to 80 characters. `(hidden)` stands for a value that may be secret, which
            includes any value of a body that cannot be decoded.
          example: '65536'
