openapi: 3.0.3
info:
  title: egressfleet
  version: v1
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
  description: |
    egressfleet keeps a fleet of forward proxies alive, each with its own way out to the Internet.

    You declare a **Proxy**; the fleet creates its instance, watches it, replaces it when it is lost, and
    deletes it until nothing is left. **Discovery** lists the proxies that a client may use now.

    Rules that hold everywhere:

    - Bodies are JSON in UTF-8, at most 1 MiB, with exact, case-sensitive names. Unknown or repeated names,
      `null`, and anything after the JSON value are refused, never guessed at.
    - Every error is a problem document (RFC 9457) whose `type` never changes, and which names the field
      and the value where one is to blame. Values are cut to 80 characters; the content of a cloud-init is
      never shown.
    - 400 means that the request cannot be read or lacks what it requires, 422 that it can be read and
      cannot be right, 409 that the Proxy there does not allow it, 503 that trying again later helps (see
      `Retry-After`).
    - Every request is answered within 10 seconds, and what it asks to `wait` for; a stream of events has no end.
    - HEAD is answered wherever GET is.
    - Where the server has a file of tokens, everything but `/healthz` and `/readyz` needs one: 401 without, 403
      where its scope (`x-scope` of each operation) or its namespaces are not enough, 429 above its rate. A scope holds
      those before it: `discovery`, `read`, `write`, `admin`. A Proxy that a token is not for is not there for it.
security:
  - bearer: []
  - session: []
servers:
  - url: /
    description: A worker with the role api; it listens on 127.0.0.1:8080 by default.
tags:
  - name: proxies
    description: What people ask for, and what became of it.
  - name: discovery
    description: What clients use.
  - name: providers
    description: What the fleet makes its instances with.
  - name: health
    description: What a supervisor asks. Both are open, also once tokens are required.

paths:
  /v1/proxies:
    get:
      operationId: listAllProxies
      x-scope: read
      tags: [proxies]
      summary: List the Proxies of every namespace
      description: |
        Sorted by namespace and name; otherwise as the list of one namespace. A token that is for some namespaces
        lists the Proxies of those.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/listPhase'
        - $ref: '#/components/parameters/listHealth'
        - $ref: '#/components/parameters/listReason'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: The Proxies.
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
      summary: List the Proxies of a namespace
      description: |
        Sorted by name. A namespace is only a part of a name, so one without Proxies is an empty list, not
        a 404. The list is eventually consistent: a Proxy made a moment ago may be missing for a second.

        With `limit` it comes in pages: ask again with the `continue` of the page before, until there is none.
      parameters:
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/listPhase'
        - $ref: '#/components/parameters/listHealth'
        - $ref: '#/components/parameters/listReason'
        - $ref: '#/components/parameters/listLimit'
        - $ref: '#/components/parameters/listContinue'
      responses:
        '200':
          description: The Proxies.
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
      summary: Make a Proxy wanted
      description: |
        Creates the Proxy, or changes it to what the body says. The names in the path count; the body may
        leave them out or repeat them. `metadata.uid`, `metadata.generation`, `metadata.createdAt` and
        `status` are ignored, so that an answer of GET can be changed and sent back.

        An unchanged spec changes nothing. Another placement, cloud-init or port replaces the instance;
        labels, health check and deadlines do not. The provider never changes (409); one that is not
        configured is accepted and shows as a condition until it is.

        Answers show a stand-in, `redacted:sha256:<hex>:<bytes>`, in place of an inline cloud-init. Sent
        back, it means the content that is there; a stand-in of any other content is refused.
      parameters:
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
        - name: Idempotency-Key
          in: header
          required: false
          description: |
            Names this request together with the Proxy and what the body asks for: the same once more, with
            the same key, takes effect once. With another body or for another Proxy, a key that was used
            before is a request of its own. 1 to 128 printable ASCII characters. Without one, every request
            counts for itself.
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
                summary: The smallest one, on the local machine
                value: { spec: { provider: local, port: 3128 } }
              gcp:
                summary: A virtual machine with a reference to its cloud-init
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
          description: There was one; it is now wanted like this.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Proxy' }
        '201':
          description: There was none; it is being created.
          headers:
            ETag: { $ref: '#/components/headers/Generation' }
            Location:
              description: The path of the new Proxy.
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
      summary: Read a Proxy
      responses:
        '200':
          description: What is asked and what is true.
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
      summary: Delete a Proxy and everything that was made for it
      description: |
        Accepted at once; the Proxy stays readable in phase Deleting until nothing is left, then GET says
        404. Deleting it again meanwhile is accepted, too.

        With `skipCleanup=true` the Proxy ends without waiting for its backend: what is there stays until
        orphan collection removes it. It is for a backend that is gone for good, also after a DELETE that
        is stuck, and needs a `reason`.
      parameters:
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
        - name: skipCleanup
          in: query
          required: false
          description: Leave what is at the backend; `reason` is then required.
          schema: { type: boolean, default: false }
        - name: reason
          in: query
          required: false
          description: Why, for people; at most 1024 bytes.
          schema: { $ref: '#/components/schemas/Reason' }
          example: the zone is closed for good
      responses:
        '204':
          description: With `wait`, it is gone.
        '202':
          description: It is being deleted.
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
      summary: Remove a Proxy's instance and make another
      description: |
        Accepted at once. 409 while there is no instance, and once the Proxy is being deleted. Without an
        `Idempotency-Key` every request counts for itself: one that comes after the new instance is there
        replaces that, too. With `wait`, the response comes once the new instance is ready.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: its address is banned }
      responses:
        '202':
          description: It is being replaced.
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
      summary: Try again now what a Proxy waits for
      description: |
        Releases a Proxy in phase Blocked, ends a wait, and looks at the content of its secret again.
        Nothing is wrong with asking a Proxy that waits for nothing.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: the image is there now }
      responses:
        '202':
          description: It is tried again.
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
      summary: Take a Proxy out of discovery
      description: |
        Nothing happens at its backend, and what runs through it goes on: this server's discovery drops it at
        once, and other servers' at their next refresh. A hold ends by itself after `for`, or with `resume`; another one
        takes its place. 409 once the Proxy is being deleted.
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
          description: It is held.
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
      summary: Give a held Proxy back to discovery
      description: |
        Nothing is wrong with asking a Proxy that is not held. 409 once it is being deleted.
      parameters:
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/wait'
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Why' }
            example: { reason: it was nothing }
      responses:
        '200':
          description: It is not held any more.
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
      summary: Read what became of a Proxy, step by step
      description: |
        The last 50 transitions and messages, the newest last. It needs a worker; GET of the Proxy itself
        does not.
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

  /v1/providers:
    get:
      operationId: listProviders
      x-scope: read
      tags: [providers]
      summary: List the configured providers
      description: |
        Those of the process that answers, sorted by name, with the state of the providers file that they
        come from. The file is followed: a change takes effect within seconds, and one that is wrong
        leaves everything as it was, with `state: Retained` and an `error` that names the file, the key
        and the value. Nothing of a provider's own block is shown.

        With each comes what the last check of its backend found; workers make it every two minutes. The list does
        not depend on it: while it cannot be read, `checks.error` says why, and what is shown is older.

        A process that only serves the API reads the file for this answer alone; it was given a file of
        its own, and workers may have another one. One that was given none answers 404.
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
      summary: List the proxies that a client may use now
      description: |
        Proxies with a running instance that are not held, unhealthy or awaiting their first probe. Writes made
        through this server show at once. Sorted by namespace and name. Served from memory
        and refreshed every 5 seconds, every second while somebody waits, so ask as often as you like, best with
        `If-None-Match`.

        An empty list means that there is no proxy to use, in every format. When the list cannot be refreshed, the last
        one is served with its `Age`, as JSON with `stale: true` and `ageSeconds`; after 60 seconds the answer is 503,
        because a list that old would be a guess.

        With `wait` and `If-None-Match` the answer comes when the list has changed, at most a second or two after it
        did, or as 304 when the time is over.
      parameters:
        - name: format
          in: query
          required: false
          description: |
            `json` is the document below; `txt` is one `http://ip:port` a line, an IPv6 address in brackets;
            `prometheus` is HTTP service discovery; `pac` is a proxy auto-configuration script that never goes without a
            proxy; `csv` has a header; `env` is `HTTPS_PROXY=…` and so on for a shell, of the first proxy.
          schema: { $ref: '#/components/schemas/DiscoveryFormat' }
          x-go-type-skip-optional-pointer: false
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
        - name: limit
          in: query
          required: false
          description: At most so many; 0 is all.
          schema: { type: integer, minimum: 0, maximum: 100000, default: 0 }
        - name: shuffle
          in: query
          required: false
          description: In another order with each answer; the ETag is that of the whole list in its own order.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/wait'
        - name: If-None-Match
          in: header
          required: false
          description: The `ETag` of the list you have, in quotes as it was given.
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
                description: The formats txt and env.
              example: |
                http://203.0.113.7:3128
                http://[2001:db8::7]:3128
            text/csv:
              schema: { type: string }
            application/x-ns-proxy-autoconfig:
              schema: { type: string }
        '304':
          description: The list is still the one that you have.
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
      summary: Give me one proxy
      description: |
        Drawn by weight: one that probes found healthy four times as often as one that none has looked at yet. The
        same `sticky` key gets the same proxy as long as that is there; when proxies come or go, only the keys of
        those move. One that is held, or about to be replaced, is never picked.

        With no proxy to use, `proxy` is null, and the text is empty.
      parameters:
        - name: format
          in: query
          required: false
          description: '`json`, or `txt`: the address alone.'
          schema: { type: string, enum: [json, txt], default: json }
        - name: sticky
          in: query
          required: false
          description: What should stay with one proxy, such as an account or a site; at most 1024 bytes.
          schema: { type: string, maxLength: 1024 }
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
      responses:
        '200':
          description: The proxy, or none.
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
      summary: Be told of every change
      description: |
        Server-sent events, as a browser's EventSource reads them: an event `discovery` with the list as JSON at once
        and after each change, its ETag as the event's ID, and a comment every 15 seconds. Who comes back with
        `Last-Event-ID` is told only what is news. While the list is unknown there is no event. The stream ends when the
        token is taken out of the file, or its entry changes.
      parameters:
        - $ref: '#/components/parameters/filterNamespace'
        - $ref: '#/components/parameters/filterProvider'
        - $ref: '#/components/parameters/filterRegion'
        - $ref: '#/components/parameters/filterZone'
        - $ref: '#/components/parameters/filterLabels'
        - $ref: '#/components/parameters/filterHealthy'
        - $ref: '#/components/parameters/filterFor'
        - name: Last-Event-ID
          in: header
          required: false
          description: The ID of the last event that was seen.
          schema: { type: string }
          x-go-type-skip-optional-pointer: false
      responses:
        '200':
          description: The events, until the client, the server or the token ends.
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
      summary: Say what a site did to a proxy, and get the next one
      description: |
        `banned` and `captcha` are remembered by egress IP and domain, an hour unless configured otherwise: `?for=` of
        that domain, or of one below it, leaves the proxy out at once. `timeout` and `slow` speak against the proxy.

        A proxy that enough domains speak against within a while is replaced or held, within a budget for each provider
        and never below a floor of usable ones. That happens later; the timeline of the proxy says why.

        The answer is the next proxy, as pick draws it for the domain, and never the one that was reported. A report of
        an instance that is not there any more counts for nothing, and says so. Repeating a report changes nothing.
      parameters:
        - $ref: '#/components/parameters/filterNamespace'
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
          description: It was taken, and this is the next proxy, or none.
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

  /healthz:
    get:
      operationId: getHealth
      security: []
      tags: [health]
      summary: Whether the process serves
      description: Also while Temporal is away, and before it was reached for the first time.
      responses:
        '200':
          description: It does.
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Health' }
        '500': { $ref: '#/components/responses/Internal' }

  /readyz:
    get:
      operationId: getReadiness
      security: []
      tags: [health]
      summary: Whether the process can do its work
      description: Ready when Temporal answers and the discovery list has been loaded once.
      responses:
        '200':
          description: It can.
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
      description: A token; the server knows its SHA-256.
    session:
      type: apiKey
      in: cookie
      name: egressfleet_session
      description: |
        What a browser has that has logged in at `/login`. It is not the token, and ends after twelve hours or with it.
    query:
      type: apiKey
      in: query
      name: token
      description: |
        For `/v1/discovery` alone, and for a token whose only scope is `discovery`: where a client can send no header.
        The server logs no query; what stands in between may.

  parameters:
    namespace:
      name: namespace
      in: path
      required: true
      description: The first half of a Proxy's name. Errors call it `metadata.namespace`.
      schema: { $ref: '#/components/schemas/Name' }
      example: default
    name:
      name: name
      in: path
      required: true
      description: The second half of a Proxy's name. Errors call it `metadata.name`.
      schema: { $ref: '#/components/schemas/Name' }
      example: a
    filterNamespace:
      name: namespace
      in: query
      required: false
      description: Only those of this namespace.
      schema: { type: string, maxLength: 253 }
    filterProvider:
      name: provider
      in: query
      required: false
      description: Only those of this provider.
      schema: { type: string, maxLength: 253 }
    filterRegion:
      name: region
      in: query
      required: false
      description: Only those of this region.
      schema: { type: string, maxLength: 253 }
    filterZone:
      name: zone
      in: query
      required: false
      description: Only those of this zone.
      schema: { type: string, maxLength: 253 }
    filterLabels:
      name: labels
      in: query
      required: false
      description: |
        Only those whose labels match, as Kubernetes writes it: `team=crawlers,tier in (gold, silver),!old`.
      schema: { type: string, maxLength: 4096 }
      example: team=crawlers
    filterHealthy:
      name: healthy
      in: query
      required: false
      description: |
        `true`: those that are neither unhealthy nor awaiting their first probe; `false`: the others; `any`: all.
      schema: { type: string, enum: ['true', 'false', any], default: 'true' }
    filterFor:
      name: for
      in: query
      required: false
      description: |
        The host name of a site: without those whose egress IP it, or what is above it, was reported to ban. 503 while
        the bans are not known yet.
      schema: { type: string, maxLength: 512 }
      example: www.example.com
    wait:
      name: wait
      in: query
      required: false
      description: |
        How long to wait, as Go writes it; at most 1m. A write returns once the Proxy is gone or ready: Running at its
        current generation, without `awaitingProbe` or the condition `ReplacementPending`. On timeout it returns the
        current state.
      schema: { type: string, pattern: '^\+?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)$' }
      example: 30s
    listPhase:
      name: phase
      in: query
      required: false
      description: Only those in this phase.
      schema: { $ref: '#/components/schemas/Phase' }
    listHealth:
      name: health
      in: query
      required: false
      description: Only those of which the last probe says so; `unknown` is not yet probed.
      schema: { type: string, enum: ['true', 'false', unknown] }
    listReason:
      name: reason
      in: query
      required: false
      description: Only those with a condition of this reason.
      schema: { type: string, maxLength: 253 }
      example: QuotaExceeded
    listLimit:
      name: limit
      in: query
      required: false
      description: At most so many; 0 is all.
      schema: { type: integer, minimum: 0, maximum: 100000, default: 0 }
    listContinue:
      name: continue
      in: query
      required: false
      description: What the page before gave to go on.
      schema: { type: string, maxLength: 1024 }
    ifMatch:
      name: If-Match
      in: header
      required: false
      description: |
        The `ETag` of the Proxy that you have seen, which is its generation: `"3"`. Where it is another one by now, or
        there is none, nothing happens (412). A request that has had its effect already, and is sent again with its
        `Idempotency-Key`, is answered as before. The generation counts changes of the spec and the labels.
      schema: { type: string, pattern: '^"[1-9][0-9]{0,17}"$' }
      x-go-type-skip-optional-pointer: false
      example: '"3"'
    idempotencyKey:
      name: Idempotency-Key
      in: header
      required: false
      description: |
        Names this request together with the Proxy, the route and the body: the same once more, with the
        same key, takes effect once. 1 to 128 printable ASCII characters. Without one, every request counts
        for itself.
      schema: { type: string, minLength: 1, maxLength: 128, pattern: '^[\x20-\x7e]+$' }
      x-go-type-skip-optional-pointer: false
      example: 6f0c2b8e-deploy-42

  headers:
    ETag:
      description: |
        Names the list. It is weak, because the time of the list is left out: two lists with the same
        proxies have the same one.
      required: true
      schema: { type: string }
    Age:
      description: Seconds since the list was true.
      required: true
      schema: { type: integer, minimum: 0 }
    Generation:
      description: The generation of the Proxy in quotes, for `If-Match`.
      required: true
      schema: { type: string, pattern: '^"[0-9]+"$' }
      example: '"3"'
    RetryAfter:
      description: Seconds to wait before trying again.
      required: true
      schema: { type: integer, minimum: 1 }

  responses:
    Unauthenticated:
      description: No token, or none that is known (`unauthenticated`).
      headers:
        WWW-Authenticate:
          description: How to show one.
          required: true
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Forbidden:
      description: The token is not for this (`forbidden`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    TooMany:
      description: The token has used up its requests, or waits for too much at one time (`too-many-requests`).
      headers:
        Retry-After: { $ref: '#/components/headers/RetryAfter' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Unreadable:
      description: |
        The request cannot be read, or a parameter that another one requires is missing:
        `malformed-request`, `wrong-type`, `unknown-field`, `duplicate-field`, `missing-parameter`.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          example:
            type: urn:egressfleet:problem:unknown-field
            title: Unknown field
            status: 400
            detail: 'spec.placement.zon: "europe-west1-b" is not a field; there are region, zone, machineType, image'
            instance: /v1/namespaces/default/proxies/a
            field: spec.placement.zon
            value: europe-west1-b
    NotFound:
      description: There is no such Proxy, or it is gone (`not-found`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    NoProviders:
      description: The process that was asked has no providers file (`providers-unknown`).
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
        The Proxy there does not allow it (`conflict`): the provider never changes, a delete is final, and
        there may be no instance.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Precondition:
      description: The Proxy is not of the generation that `If-Match` names (`precondition-failed`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    TooLarge:
      description: The body is over 1 MiB (`body-too-large`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    WrongType:
      description: The body is not plain `application/json` in UTF-8 (`unsupported-media-type`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Invalid:
      description: A value can be read and cannot be right (`invalid-field`).
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          example:
            type: urn:egressfleet:problem:invalid-field
            title: Invalid value
            status: 422
            detail: 'spec.port: "65536" is not within 1 to 65535'
            instance: /v1/namespaces/default/proxies/a
            field: spec.port
            value: '65536'
    Internal:
      description: A fault of the server (`internal`); its log says more.
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
    Unavailable:
      description: |
        Temporal or every worker does not answer (`unavailable`), the process is not ready (`not-ready`),
        or no list of the last 60 seconds is known (`discovery-unknown`). Trying again helps. A PUT or
        DELETE may stand already; asking for it again is harmless. A POST may stand, too; asking again with
        the same `Idempotency-Key` is harmless.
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
      description: A name as the path has it; empty is left out.
      maxLength: 63
      pattern: '^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)?$'

    Labels:
      type: object
      description: |
        Labels as Kubernetes has them: a key is up to 63 characters, with an optional DNS name and a `/`
        before it. Keys that begin with `proxy-operator-` are refused.
      additionalProperties:
        type: string
        maxLength: 63
        pattern: '^([A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?)?$'
      example: { team: crawlers, example.com/tier: gold }
      x-go-type: 'map[string]string'

    Duration:
      type: string
      description: A duration as Go writes it; not negative.
      pattern: '^\+?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)$'
      example: 1h30m
      x-go-type: v1.Duration
      x-go-type-import: &v1 { name: v1, path: github.com/egressfleet/egressfleet/api/v1 }

    Proxy:
      type: object
      description: What a person asks for and what became of it.
      required: [metadata, spec]
      properties:
        metadata: { $ref: '#/components/schemas/Metadata' }
        spec: { $ref: '#/components/schemas/ProxySpec' }
        status: { $ref: '#/components/schemas/ProxyStatus' }
      x-go-type: v1.Proxy
      x-go-type-import: *v1

    ProxyInput:
      type: object
      description: A Proxy as PUT takes it.
      required: [spec]
      additionalProperties: false
      properties:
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
          description: Where the next page begins; absent on the last one.

    Reason:
      type: string
      description: Why something is asked for, for people; at most 1024 bytes. It is kept with the Proxy.
      maxLength: 1024

    Why:
      type: object
      description: What replace, retry and resume are asked with. The body may be left out.
      additionalProperties: false
      properties:
        reason: { $ref: '#/components/schemas/Reason' }
      x-go-type: v1.Why
      x-go-type-import: *v1

    Hold:
      type: object
      description: What a hold is asked with. The body may be left out.
      additionalProperties: false
      properties:
        reason:
          description: One CamelCase word is the reason of the condition `Held`; anything else is its message.
          allOf: [{ $ref: '#/components/schemas/Reason' }]
        for:
          description: How long it lasts, 1s to a year. Absent, until it is resumed.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.Hold
      x-go-type-import: *v1

    Timeline:
      type: object
      description: What became of a Proxy, the newest last.
      required: [items]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Event' }

    Event:
      type: object
      description: One transition or message. Fields may be added.
      required: [at, phase, reason]
      properties:
        at:
          type: string
          format: date-time
        phase: { $ref: '#/components/schemas/Phase' }
        reason:
          type: string
          description: One CamelCase word, made for programs.
          example: ReplaceRequested
        class:
          type: string
          description: Of the error, where there was one.
          example: Transient
        detail:
          type: string
          description: For people; what was seen and what happens next.
      x-go-type: v1.Event
      x-go-type-import: *v1

    Metadata:
      type: object
      description: Names a Proxy.
      required: [namespace, name]
      properties:
        namespace: { $ref: '#/components/schemas/Name' }
        name: { $ref: '#/components/schemas/Name' }
        uid:
          type: string
          description: Another one when the Proxy was deleted and made anew.
          example: 0199c2d4-6b1e-7f3a-9c55-2f1e8a7d4b60
        generation:
          type: integer
          format: int64
          minimum: 1
          description: Counts the changes of the spec and the labels.
        labels: { $ref: '#/components/schemas/Labels' }
        createdAt:
          type: string
          format: date-time
      x-go-type: v1.Metadata
      x-go-type-import: *v1

    MetadataInput:
      type: object
      description: Metadata as PUT takes it. The names may be left out or must equal those of the path.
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
      x-go-type: v1.Metadata
      x-go-type-import: *v1

    ProxySpec:
      type: object
      description: What is asked.
      required: [provider, port]
      additionalProperties: false
      properties:
        provider:
          description: The configured name of a provider. It never changes.
          allOf: [{ $ref: '#/components/schemas/Name' }]
          example: local
        placement: { $ref: '#/components/schemas/Placement' }
        cloudInit: { $ref: '#/components/schemas/CloudInit' }
        port:
          type: integer
          minimum: 1
          maximum: 65535
          description: Where the proxy listens.
          example: 3128
        healthCheck: { $ref: '#/components/schemas/HealthCheck' }
        deadlines: { $ref: '#/components/schemas/Deadlines' }
      x-go-type: v1.ProxySpec
      x-go-type-import: *v1

    Placement:
      type: object
      description: Where the instance runs and on what. The provider's guide says which of the four it uses.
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
        The user-data of the instance; at most one of the three. Answers show a reference as it is, and
        in place of a content its stand-in in `inline`: `redacted:sha256:<hex>:<bytes>`.
      additionalProperties: false
      maxProperties: 1
      properties:
        inline:
          type: string
          description: Text of at most 512 KiB. More goes by reference.
          example: "#cloud-config\npackages: [squid]\n"
        inlineBase64:
          type: string
          format: byte
          description: Bytes that are no text, in standard base64; at most 512 KiB of them.
        secretRef: { $ref: '#/components/schemas/SecretRef' }
      x-go-type: v1.CloudInit
      x-go-type-import: *v1

    SecretRef:
      type: object
      description: One key of one secret.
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
        How the proxy is probed, once a minute, and what bad health leads to. Without `replaceAfter` it is
        never replaced for that; it only leaves discovery until it passes again.
      additionalProperties: false
      properties:
        disabled: { type: boolean, default: false }
        target:
          type: string
          maxLength: 253
          description: host:port to reach through the proxy, instead of the provider's.
          example: probe.example.com:443
        replaceAfter:
          description: Replace the instance when it was unhealthy for so long. Absent, never.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        proxyAuthRef:
          description: The credentials with which the proxy is probed.
          allOf: [{ $ref: '#/components/schemas/SecretRef' }]
      x-go-type: v1.HealthCheck
      x-go-type-import: *v1

    Deadlines:
      type: object
      description: When waiting becomes a condition. Passing one never stops the work.
      additionalProperties: false
      properties:
        provisioning:
          description: Until it runs; 30m when absent.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        firstHealthy:
          description: Until the first good probe; 15m when absent.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
        delete:
          description: Until it is gone; 30m when absent.
          allOf: [{ $ref: '#/components/schemas/Duration' }]
      x-go-type: v1.Deadlines
      x-go-type-import: *v1

    Phase:
      type: string
      description: |
        - `Pending`: nothing at the backend yet
        - `Provisioning`: created, not yet running with an address
        - `Running`: running with an address
        - `Replacing`: the old instance is being removed
        - `Blocked`: provider calls have stopped; a running instance stays in service
        - `Deleting`: being removed for good
      enum: [Pending, Provisioning, Running, Replacing, Blocked, Deleting]
      x-go-type: v1.Phase
      x-go-type-import: *v1

    ProxyStatus:
      type: object
      description: What the fleet last saw and what happens next. Fields may be added.
      properties:
        phase: { $ref: '#/components/schemas/Phase' }
        providerID:
          type: string
          description: The instance at its backend; opaque.
        ip:
          type: string
          description: Where the proxy listens; IPv4 or IPv6 without brackets.
          example: 203.0.113.7
        egressIP:
          type: string
          description: The address that targets see, where it is known.
          example: 203.0.113.7
        healthy:
          type: boolean
          description: Absent until a probe has a verdict.
        held:
          type: boolean
          description: Out of discovery, not deleted.
        observedGeneration:
          type: integer
          format: int64
          description: The generation that this status is about.
        specHash:
          type: string
          description: Of the spec that the instance was made from.
        conditions:
          type: array
          items: { $ref: '#/components/schemas/Condition' }
        since:
          type: string
          format: date-time
          description: When the phase began.
        nextAttemptAt:
          type: string
          format: date-time
          description: When the fleet tries again by itself, where it waits.
        instanceCreatedAt:
          type: string
          format: date-time
        instanceSpec:
          type: object
          description: The instance's port and placement, present while they differ from the spec's.
          properties:
            port: { type: integer }
            placement: { $ref: '#/components/schemas/Placement' }
        awaitingProbe:
          type: boolean
          description: The instance is new and stays out of discovery until it passes a probe.
        replacements:
          type: integer
          description: Earlier instances of this proxy that reached Running.
        failedInstances:
          type: integer
          description: Consecutive instances that were replaced for bad health without ever passing a probe.
      x-go-type: v1.ProxyStatus
      x-go-type-import: *v1

    Condition:
      type: object
      description: One named truth about a Proxy.
      required: [type, status, reason, lastTransitionTime]
      properties:
        type:
          type: string
          description: '`Provisioned`, `Healthy`, `Held`, `Deleting`, `OpenProxy`, `Adopted`, `ReplacementPending` or `ReplacementStopped`; more may come.'
          example: Provisioned
        status: { $ref: '#/components/schemas/ConditionStatus' }
        reason:
          type: string
          description: One CamelCase word, made for programs.
          example: QuotaExceeded
        message:
          type: string
          description: For people; often the backend's own words.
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

    DiscoveryFormat:
      type: string
      enum: [json, txt, prometheus, pac, csv, env]
      default: json

    PrometheusTargets:
      type: array
      description: Targets as HTTP service discovery of Prometheus reads them.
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
          description: Null where there is none to use.
          nullable: true
          allOf: [{ $ref: '#/components/schemas/Endpoint' }]
      x-go-type: v1.Pick
      x-go-type-import: *v1

    Report:
      type: object
      description: What a client met at a site through a proxy.
      additionalProperties: false
      required: [proxy, domain, kind]
      properties:
        proxy:
          type: string
          minLength: 1
          maxLength: 512
          description: Its URL as discovery gives it, `host:port`, or `namespace/name`.
        domain:
          type: string
          minLength: 1
          maxLength: 512
          description: The host name of the site, without scheme and port. A ban covers what is below it.
        kind:
          type: string
          enum: [banned, captcha, timeout, slow]
        egressIP:
          type: string
          description: |
            The address that the site saw, where you know it. Another one than the proxy has now means an instance that
            is not there any more.
        sticky:
          type: string
          maxLength: 1024
          description: The `sticky` of your pick.
      x-go-type: v1.Report
      x-go-type-import: *v1

    Reported:
      type: object
      description: What became of a report, and the next proxy. Fields may be added.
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
          description: False where it is about an instance that is not there any more.
        bannedUntil:
          type: string
          format: date-time
          description: How long the egress IP is left out for the domain.
        proxy:
          description: Null where there is none to use.
          nullable: true
          allOf: [{ $ref: '#/components/schemas/Endpoint' }]
      x-go-type: v1.Reported
      x-go-type-import: *v1

    Discovery:
      type: object
      description: The proxies that clients may use now. Fields may be added.
      required: [version, generatedAt, stale, proxies]
      properties:
        version:
          type: string
          enum: [v1]
          description: The shape of this document; within it, fields are only added.
        generatedAt:
          type: string
          format: date-time
          description: When the list was true.
        stale:
          type: boolean
          description: The list could not be refreshed; it is as old as generatedAt says.
        ageSeconds:
          type: integer
          description: How old a stale list is.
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
          pattern: '^http://'
          description: What to set as proxy; an IPv6 address is in brackets.
          example: http://203.0.113.7:3128
        egressIP:
          type: string
          description: The address that targets see, where it is known.
        healthy:
          type: boolean
          description: False if the proxy is unhealthy or awaiting its first probe.
        unprobed:
          type: boolean
          description: True while no probe has reached a verdict.
        leaveAt:
          type: string
          format: date-time
          description: When it is replaced, unless it recovers; who keeps connections should be gone by then.
        labels: { $ref: '#/components/schemas/Labels' }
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
      description: How far the checks of the items can be relied on. Fields may be added.
      properties:
        checkedAt:
          type: string
          format: date-time
          description: When the last round of checks that is known was made.
        firstAt:
          type: string
          format: date-time
          description: When the first round begins, or has just begun. It is there while no round can have ended.
        error:
          type: string
          description: Why there is none, or why it could not be asked for just now.
          example: 'schedule provider-check: no run that is kept has ended well'
      x-go-type: v1.ProviderChecks
      x-go-type-import: *v1

    ProviderCheck:
      type: object
      description: What the last round of checks found of a provider. Fields may be added.
      required: [supported, checkedAt]
      properties:
        supported:
          type: boolean
          description: Whether the provider has a check. Without one nothing is known, which is no failure.
        checkedAt:
          type: string
          format: date-time
        targets:
          type: array
          description: What has to answer, in an order that stays.
          items: { $ref: '#/components/schemas/ProviderTarget' }
        unlisted:
          type: integer
          description: How many targets are too many to list.
      x-go-type: v1.ProviderCheck
      x-go-type-import: *v1

    ProviderTarget:
      type: object
      description: One thing at a backend that has to answer, such as a zone or a host. Fields may be added.
      required: [target, ready, reason]
      properties:
        target: { type: string, example: europe-west1-b }
        ready: { type: boolean }
        reason:
          type: string
          description: |
            `Reachable`, `Timeout`, `Unreachable`, `Unauthorized`, `Forbidden` or `APIError`, or one that the
            provider's guide names.
          example: Reachable
        message: { type: string }
        details:
          type: object
          description: Facts for whoever looks into it.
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
            - `Loaded`: the items are what the file says
            - `Retained`: the file is wrong as it is now; the items are those from before
            - `Failed`: the file is wrong, and no item was ever loaded
          enum: [Loaded, Retained, Failed]
        file:
          type: string
          description: The name of the file, without its folder.
          example: providers.yaml
        loadedAt:
          type: string
          format: date-time
          description: When the items were loaded.
        error:
          type: string
          description: Why the file as it is now is not served; absent when it is.
          example: 'providers.yaml: providers[1].name: "Gcp" is not a DNS label'
        since:
          type: string
          format: date-time
          description: Since when it is wrong.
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
          description: The kind of its backend.
          example: local
        profile:
          type: object
          description: Its answer on each axis of the provider contract, by the name of the axis.
          additionalProperties: { type: string }
          example: { create-return: submit, quota: detected }
        loadedAt:
          type: string
          format: date-time
          description: When it was constructed. Loads after that found it unchanged and kept it.
        check:
          description: Absent while no round of checks has asked it.
          allOf: [{ $ref: '#/components/schemas/ProviderCheck' }]
      x-go-type: v1.Provider
      x-go-type-import: *v1

    Health:
      type: object
      required: [status]
      properties:
        status:
          type: string
          description: Always `ok`; anything else is a problem document.
          enum: [ok]

    Problem:
      type: object
      description: An error, after RFC 9457.
      required: [type, title, status, detail, instance]
      properties:
        type:
          type: string
          x-order: 1
          format: uri
          description: |
            Names the kind of problem and never changes. One of `urn:egressfleet:problem:` followed by
            `malformed-request`, `wrong-type`, `unknown-field`, `duplicate-field`, `missing-parameter`,
            `invalid-field`, `not-found`, `no-such-route`, `method-not-allowed`, `body-too-slow`, `conflict`,
            `body-too-large`, `unsupported-media-type`, `unavailable`, `not-ready`,
            `discovery-unknown`, `providers-unknown`, `unauthenticated`, `forbidden`, `too-many-requests`, `precondition-failed`
            or `internal`.
          pattern: '^urn:egressfleet:problem:[a-z-]+$'
          example: urn:egressfleet:problem:invalid-field
        title:
          type: string
          x-order: 2
          description: The kind of problem in words; the same for every problem of a type.
        status:
          type: integer
          x-order: 3
          minimum: 400
          maximum: 599
          description: The status code, once more.
        detail:
          type: string
          x-order: 4
          description: What is wrong with this request and what helps.
        instance:
          type: string
          x-order: 5
          format: uri-reference
          description: The path that was asked.
        field:
          type: string
          x-order: 6
          description: |
            What is to blame: a path in the body (`spec.placement.zone`), a query parameter or a header;
            `body` is the body as a whole.
          example: spec.port
        value:
          type: string
          x-order: 7
          x-go-type-skip-optional-pointer: false
          description: |
            What it holds, cut to 80 characters; `{…}` and `[…]` stand for an object and an array,
            `(hidden)` for what may be a secret.
          example: '65536'
