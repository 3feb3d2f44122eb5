# The slow suites, the tests in real accounts and the benchmarks. The Makefile includes this file.
#
# .ci/suites.sh declares and describes every suite. One has a recipe here only if it is more than one `go test`.

INTEGRATION_TIMEOUT := 30m
TEST_INTEGRATION = go test -count=1 -tags=integration -timeout $(INTEGRATION_TIMEOUT)

test-%:
	@.ci/full --no-install $*

# The group "crawl".

test-tools: tool-temporal build
	@.ci/full --check browser
	$(TEST_TOOLS) $(SUITES)/stockproxies ./providers/kvm/internal/seed $(SUITES)/snippets $(SUITES)/page $(SUITES)/fidelity
	$(TEST_TOOLS) ./starter/internal/cli
	$(TEST_TOOLS) $(SUITES)/livepage
	$(TEST_TOOLS) -v $(SUITES)/crawl

# The group "faults".

# The planner's simulations and the compatibility check run nothing of the product concurrently, and would take minutes.
test-race-all: TIMEOUT := 30m
test-race-all: tool-temporal build
	@$(TEST_RACE) $(filter-out %/internal/planner %/testsuite/compat,$(UNIT))

chaos: tool-chaos
	@bin/chaos lifecycle

chaos-fleet: tool-chaos
	@bin/chaos fleet

chaos-gcp: tool-chaos
	@bin/chaos gcp

chaos-pool: tool-chaos
	@.ci/full --check chaos-pool
	@bin/chaos pool

chaos-gateway: tool-chaos worker-static
	@.ci/full --check chaos-gateway
	@bin/chaos gateway $(if $(OUTAGE),-outage $(OUTAGE))

chaos-folder: test-chaos-folder

# The group "providers".

contract:
	@go run ./tools/contract
	$(TEST_TOOLS) -run FakeClientset ./providers/kubernetes

# Without /dev/kvm, the guests are emulated, and the suite can take over an hour.
test-integration-kvm: INTEGRATION_TIMEOUT := 90m
test-integration-kvm: tool-temporal tool-jaeger build
	@case " $(SKIP) " in *" kvm "*) echo "kvm: skipped by SKIP"; exit 0;; esac; \
	go run ./tools/kvmlab check && go run ./tools/kvmlab images || exit 1; \
	report=$$(mktemp) && trap 'rm -f "$$report"' EXIT && \
	KVM_REPORT=$$report $(TEST_INTEGRATION) -p 1 ./providers/kvm/... $(SUITES)/kvm && grep "^kvm: " "$$report"

test-integration-kubernetes: export PATH := $(PATH):/usr/sbin:/sbin
test-integration-kubernetes:
ifeq ($(filter kubernetes,$(SKIP)),)
	@.ci/full --check kubernetes
	@$(MAKE) --no-print-directory tool-temporal tool-kubernetes build
	$(TEST_INTEGRATION) ./testsuite/harness/kubelab
	@go test -c -tags=integration -o bin/kubernetes.test $(SUITES)/kubernetes
	@cd $(SUITES)/kubernetes && "$(CURDIR)/bin/kubernetes.test" -test.timeout $(INTEGRATION_TIMEOUT)
else
	@echo "kubernetes: skipped by SKIP"
endif

# The trap removes this run's namespaces and their processes if it is interrupted.
test-netns: tool-temporal build
	@.ci/full --check netns
	@export NETNS_PREFIX=egf$$$$; ours() { ip netns list | awk -v p="$$NETNS_PREFIX-" 'index($$1, p) == 1 {print $$1}'; }; \
	trap 'for n in $$(ours); do ip netns pids $$n | xargs -r kill -9; ip netns delete $$n; done' EXIT; \
	$(TEST_TOOLS) $(SUITES)/namespaces

# The group "ship".

test-image: export PATH := $(PATH):/usr/sbin:/sbin
test-image:
	@.ci/full --check image
	@$(MAKE) --no-print-directory tool-temporal tool-helm tool-kubernetes
	$(TEST_INTEGRATION) -v $(SUITES)/image

test-portable:
	@.ci/full --check macos
	@tools/portable.sh ./starter/internal/standalone/... ./starter/internal/run/... ./starter/internal/cli ./worker/internal/worker

# The group "scale".

e2e-memory: tool-temporal-server worker-static
	@go build -o bin/memory $(SUITES)/memory
	@bin/memory $(if $(PROXIES),-proxies $(PROXIES))

e2e-cluster: tool-cluster
	@bin/cluster

# Real accounts, which are billed.

test-integration-aws: ## test in a real account; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealAccount$$' ./providers/aws

test-integration-digitalocean: ## test in a real account; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealTeam$$' ./providers/digitalocean

test-integration-gcp: ## test in a real project; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -run '^TestRealProject$$' ./providers/gcp

test-integration-hetzner: ## test in a real project; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealProject$$' ./providers/hetzner

# Benchmarks (see docs/internals/performance.md).

BENCH := $(if $(SIZES),-sizes $(SIZES)) $(if $(RUNS),-runs $(RUNS))
bench: tool-bench ## run all, for over two hours (needs haproxy, nginx, Scrapy, squid and strace); bench-NAME runs one
	@bin/bench $(BENCH)

bench-short: tool-bench ## run each once at a small size, to check that it works
	@.ci/full --check bench
	@bin/bench -short $(BENCH)

bench-%: tool-bench
	@bin/bench $(BENCH) $*

bench-create-cluster: tool-cluster tool-bench ## run bench-create on a Temporal cluster (root)
	@bin/cluster bin/bench $(BENCH) create

profile: tool-bench ## write CPU and heap profiles of PART=create to bin/profiles
	-@BENCH_PROFILE=bin/profiles bin/bench -profile bin/profiles $(BENCH) $(or $(PART),create) >/dev/null
	@for file in bin/profiles/*.cpu; do echo "$$file"; go tool pprof -top -nodecount 25 bin/bench "$$file" 2>/dev/null; done

# The programs of these suites.

tool-bench: tool-temporal worker-static build
	@go build -o bin/bench ./testsuite/bench

tool-chaos: tool-temporal
	@go build -o bin/chaos ./testsuite/chaos

tool-cluster: tool-temporal tool-temporal-server build
	@go build -o bin/cluster $(SUITES)/cluster
