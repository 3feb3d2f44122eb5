# Targets need only Go and make unless their help says otherwise. See `make help`.

# The compiler is faster when it collects garbage less often. The limit holds the largest packages back.
FAST_GC  := GOGC=400 GOMEMLIMIT=$${GOMEMLIMIT:-2GiB}
TOOL     := $(FAST_GC) go run ./tools/build
MODULES  := . $(patsubst %/go.mod,%,$(wildcard tools/*/go.mod))
PACKAGES := ./...
SUITES   := ./testsuite/integration
TIMEOUT  := 15m
INTEGRATION_TIMEOUT := 30m
PREFIX   ?= /usr/local
# Not every shell expands the tilde in PREFIX=~/.local.
DEST      = $(DESTDIR)$(patsubst ~%,$(HOME)%,$(PREFIX))
# `make test-system` runs what the next three settings name, and `make test` all else, so no test can be left out.
SYSTEM   := ./testsuite/e2e/... $(SUITES)/... ./testsuite/harness/... ./testsuite/bench/... ./testsuite/chaos/... ./tools/...
# These start whole programs, link the clients of all clouds, type-check the module or consist of simulations.
SLOW_PACKAGES := $(addprefix ./starter/internal/,cli doctor folder inventory providertype/... standalone/...) \
	./worker/internal/worker ./providers/all ./providers/kvm/conn ./providers/kvm/image ./internal/planner \
	./testsuite/compat ./testsuite/gcefake/...
# These move megabytes, or simulate days or a very large fleet. Each is a regular expression for what follows "Test".
SLOW_TESTS := Model Metering_AgreesWith Resend_ RobotsRefusal_ Robots_(Challenge|WebPage) Intercept_(LogsNo|CutResponse) \
	SpentBudget_EndsAnEndless Subdomains_AStricter Slowdown_(FindsAny|RarelyMeets|Costs|EndsSoonAfterASpell) Cache_(StaysWithin|MissesGradually) \
	Table_StaysSmall History_OfEverySite Open_ServesSample Selection_ExaminesFew Follow_KeepsPollingDuringRepair \
	Overload_Wastes Server_EnforcesEveryContract Budget_CoversAPool .*_SettlesWithAnotherCopy .*_PassesWithEvery
SLOW_NAMES = Test($(shell echo '$(SLOW_TESTS)' | tr -s ' ' '|'))
UNIT       = $(filter-out $(shell go list -e -find $(SYSTEM)),$(shell go list -e -find ./...))
QUICK      = $(filter-out $(shell go list -e -find $(SLOW_PACKAGES)),$(UNIT))
WITH_SLOW_TESTS = $(filter $(shell grep -rlE --include='*_test.go' '^func $(SLOW_NAMES)' . | xargs dirname | xargs go list -find),$(QUICK))
# The slowest packages mostly wait, so they start first and get an extra job.
SYSTEM_FIRST := $(SUITES)/realserver ./testsuite/e2e ./starter/internal/doctor
JOBS      = $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1)
PARALLEL  = $(shell expr $(JOBS) + 1)
STAMP     = $(shell git status >/dev/null 2>&1 && echo true || echo false)
# All builds use the same flags, so that they share the build cache across targets and clones.
export CGO_ENABLED ?= 0
# DWARF=1 compiles with Go's default flags, which a debugger needs. A nested make has inherited the flags already.
PLAIN_FLAGS := $(strip $(filter-out -trimpath,$(GOFLAGS)) -trimpath)
QUICK_FLAGS := $(if $(DWARF)$(findstring -gcflags,$(GOFLAGS)),,$(shell grep "^['-]" tools/build/compiler.flags))
export GOFLAGS := $(strip $(PLAIN_FLAGS) $(QUICK_FLAGS))

# `make lint` includes go vet's checks. go test would repeat some for every package that an edit affects.
TEST             = go test -vet=off -p $(JOBS) -timeout $(TIMEOUT)
TEST_TOOLS       = go test -count=1 -tags=tools -timeout $(TIMEOUT)
TEST_INTEGRATION = go test -count=1 -tags=integration -timeout $(INTEGRATION_TIMEOUT)

need-linux = test "$$(uname -s)" = Linux || { echo "make $@ needs Linux" >&2; exit 1; }
need-root  = $(need-linux); test "$$(id -u)" = 0 || { echo "make $@ needs root" >&2; exit 1; }
# $(call need,SUITE,PROGRAM...) fails if a program is missing.
need = for p in $(2); do PATH="$$PATH:/usr/sbin:/sbin" command -v $$p >/dev/null || \
	{ echo "$$p is not installed; on Debian, .ci/full $(1) installs it" >&2; exit 1; }; done

.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))

##@ Every day

run: any-temporal build ## run Temporal, the worker, the API, the gateway, two sample proxies and a sample Pool
	@exec bin/egressfleet dev

clean-dev: any-temporal build ## delete the proxies and state of `make run`
	@exec bin/egressfleet dev clean

build: ## build bin/egressfleet and bin/egressfleet-worker, also called bin/starter and bin/worker
	@test -x bin/egressfleet || echo "building the CLI and the worker; the first time, this step takes about 5 minutes on two cores"
	@test ! -L bin/egressfleet || rm bin/egressfleet
	@$(FAST_GC) go build -buildvcs=$(STAMP) $(if $(DWARF),,-ldflags=-w) -o bin/ ./starter/egressfleet ./worker/egressfleet-worker
	@ln -sf egressfleet bin/starter
	@ln -sf egressfleet-worker bin/worker

install: tool-temporal build ## install the CLI, the worker and Temporal under PREFIX=/usr/local; DESTDIR stages them
	@tools/install.sh install "$(DEST)" "$$(go env GOOS)-$$(go env GOARCH)" bin/egressfleet bin/egressfleet-worker bin/temporal
	@echo "installed egressfleet and egressfleet-worker in $(DEST)/bin"

# TEST_RUN_ID keeps the tests that run programs out of the cache; see testsuite/harness/testcache.
test: tool-temporal tool-gotestsum build ## run the unit, workflow, conformance and replay tests, and one fleet on the real programs
	@echo "running the tests; on two cores, this takes about 6 minutes the first time, and 1 to 3 after an edit"
	@TEST_RUN_ID="$$(date) $$$$" $(FAST_GC) bin/gotestsum --format-hide-empty-pkg --hide-summary skipped --raw-command -- \
	$(TEST) -json $(if $(filter ./...,$(PACKAGES)),-skip '^$(SLOW_NAMES)' $(QUICK),$(PACKAGES))

test-system: tool-temporal build ## run the end-to-end tests, those on a real Temporal, the simulations and the other slow tests
	$(TEST) -count=1 -parallel $(PARALLEL) $(SYSTEM_FIRST) $(SYSTEM) $(SLOW_PACKAGES)
	@$(TEST) -count=1 -run '^$(SLOW_NAMES)' $(WITH_SLOW_TESTS)

lint: tool-lint ## run golangci-lint, workflowcheck and actionlint
	bin/golangci-lint run $(LINT_FLAGS) $(PACKAGES)
	bin/workflowcheck -config tools/lint/workflowcheck.yaml ./workflows/...
	bin/actionlint

generate: ## regenerate the API code and the reference pages
	go generate $(PACKAGES)

help: ## list the targets
	@awk 'BEGIN {FS = ":.*## "} /^##@/ {print gap substr($$0, 5); gap = "\n"} /^[a-z0-9-]+:.*## / {printf "  %-28s %s\n", $$1, $$2}' \
	$(MAKEFILE_LIST)

##@ Develop

run-gcp-fake: any-temporal build ## like run, with a fake Compute Engine and temporary state
	@go build -o bin/gcefaked ./testsuite/gcefake/gcefaked
	@export EGRESSFLEET_DEV_DIR="$${EGRESSFLEET_DEV_DIR:-.dev-gcp-fake}"; exec bin/egressfleet dev \
	--providers docs/samples/gcp/fake.yaml --proxies docs/samples/gcp/fake-proxies.yaml --beside 'gcefaked -guests'

worker-static:
	@CGO_ENABLED=0 go build -buildvcs=$(STAMP) -ldflags='-s -w' -o bin/worker-static ./worker

PICTURE_PACKAGES := chromium curl fonts-dejavu-core iproute2 nginx-light pngquant termtosvg util-linux
pictures: tool-temporal build ## remake the screenshots and the recording in docs/images, in about half an hour
	@$(need-linux)
	@for p in chromium curl ip nginx pngquant termtosvg unshare; do PATH="$$PATH:/usr/sbin:/sbin" command -v $$p >/dev/null || \
	{ echo "$$p is not installed; on Debian: apt-get install $(PICTURE_PACKAGES)" >&2; exit 1; }; done
	@tools/pictures/pictures.sh

clean: ## remove bin/
	rm -rf bin

uninstall: ## remove the installed files from PREFIX; fleets and their folders stay
	@tools/install.sh uninstall "$(DEST)"

##@ Check

test-scrapy: tool-temporal build ## run the Scrapy middleware's unit tests and one crawl, on two versions of Scrapy
	@$(need-linux)
	@$(call need,sites,scrapy conda-scrapy-python)
	$(TEST_TOOLS) -parallel 4 $(SUITES)/scrapy

# By default, each program sleeps for a second at its exit.
TEST_RACE = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race
# These move megabytes or simulate days, which takes the race detector minutes. test-race-all runs them.
LONG_UNDER_RACE := ^Test(Metering_AgreesWith|Model_|Resend_|RobotsRefusal_|Robots_Challenge|Robots_WebPage|Slowdown_Costs|Overload_Wastes)
test-race: tool-temporal ## run the race detector on the concurrent packages, except the slowest (needs a C compiler)
	@packages=$$(tools/racy.sh $(UNIT)) && $(TEST_RACE) -skip '$(LONG_UNDER_RACE)' $$packages

PY_LINT     := tools/lint/python.cfg
PYTHON_DIRS := api/client/scrapy/egressfleet_scrapy api/client/scrapy/tests testsuite/harness/crawler/testdata docs/samples/practice_site.py \
	testsuite/integration/run/testdata
lint-python: ## run flake8 and mypy (needs them, and the Python packages in .ci/run)
	flake8 --config $(PY_LINT) $(PYTHON_DIRS)
	mypy --config-file $(PY_LINT) $(PYTHON_DIRS)

verify: vet format generated tidy clean-tree ## check vet, formatting, generated files and modules

COMPAT := ./testsuite/compat ./api/access ./internal/config ./starter/internal/cli ./worker/internal/worker
compat: tool-oasdiff ## check compatibility with the last release
	go test -count=1 -tags=tools -run '^TestCompat_' $(COMPAT)
	go test -count=1 ./testsuite/replay

# The part of compat that `make test-system` lacks, because it needs oasdiff.
compat-openapi: tool-oasdiff
	$(TEST_TOOLS) ./testsuite/compat

replay-record: tool-temporal ## record histories of new workflow versions
	go test $(SUITES)/realserver -count=1 -args -record

compose-check: ## check docker-compose.yaml without a container engine
	go test -count=1 $(SUITES)/compose

FUZZTIME := 30s
fuzz: ## run each fuzz test for FUZZTIME
	@grep -ro --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | while read -r file name; do \
	go test -run '^$$' -fuzz "^$$name$$" -fuzztime $(FUZZTIME) "$${file%/*}" || exit 1; done

govulncheck: tool-vuln ## check dependencies against https://vuln.go.dev
	go run ./tools/vulncheck

vet: vet-host vet-macos

# The tags only add files, so one pass covers the code without them too.
vet-host:
	go vet -tags=integration,tools $(PACKAGES)

vet-macos:
	@go build -o bin/vet ./tools/vet
	GOOS=darwin CGO_ENABLED=0 GOFLAGS="$$GOFLAGS -tags=integration,tools" bin/vet $(PACKAGES)

format: tool-lint
	bin/golangci-lint fmt --diff

# Comparing diffs allows uncommitted changes.
generated:
	@before=$$(git diff | git hash-object --stdin); go generate $(PACKAGES) && \
	test "$$before" = "$$(git diff | git hash-object --stdin)" || \
	{ echo "generated files were out of date; commit the regenerated ones" >&2; exit 1; }

tidy:
	@for module in $(MODULES); do (cd $$module && echo "go mod tidy -diff in $$module" && go mod tidy -diff) || exit 1; done

clean-tree:
	@test -z "$$(git status --porcelain)" || { echo "the tree is dirty:" >&2; git status --short >&2; exit 1; }

##@ Slow suites of `.ci/full crawl`

test-run: TIMEOUT := 30m
test-run: tool-temporal build ## crawl with real clients under `run`, and end it in every way on a fake cloud (root)
	@$(need-root)
	@$(call need,run,nginx squid curl wget java chromium script setpriv scrapy conda-scrapy-python conda-node npm)
	@$(call need,run,chromedriver php ruby perl aria2c ip nft unshare)
	$(TEST_TOOLS) -v -parallel 5 $(SUITES)/run

test-tools: tool-temporal build ## test with real browsers, clients, proxies and shells (root)
	@$(need-root)
	@$(call need,browser,squid tinyproxy xorriso ip unshare curl prometheus chromium scrapy node npm bash zsh fish)
	$(TEST_TOOLS) $(SUITES)/stockproxies ./providers/kvm/seed $(SUITES)/snippets $(SUITES)/page $(SUITES)/fidelity
	$(TEST_TOOLS) ./starter/internal/cli
	$(TEST_TOOLS) $(SUITES)/livepage
	$(TEST_TOOLS) -v $(SUITES)/crawl

test-sites: tool-temporal build ## crawl sites that limit and ban, with Scrapy and its middleware, and run the tutorial
	@$(need-linux)
	@$(call need,sites,git curl scrapy conda-scrapy-python)
	$(TEST_TOOLS) -v -parallel 4 -p 1 $(SUITES)/scrapy $(SUITES)/sites $(SUITES)/tutorial

test-limits: tool-temporal build ## check deny, robots.txt and budgets with nginx, Squid, curl and Scrapy
	@$(need-linux)
	@$(call need,limits,nginx squid curl scrapy conda-scrapy-python)
	$(TEST_TOOLS) -v -parallel 3 $(SUITES)/limits

test-intercept: tool-temporal build ## crawl with eight real clients through a gateway that intercepts TLS
	@$(need-linux)
	@$(call need,intercept,curl chromium certutil scrapy node npm)
	$(TEST_TOOLS) -v $(SUITES)/intercept

test-signing: tool-temporal build ## crawl a site that verifies signed requests, with curl, Scrapy and Chromium
	@$(need-linux)
	@$(call need,signing,nginx curl chromium certutil scrapy conda-scrapy-python node npm)
	$(TEST_TOOLS) -v -parallel 3 $(SUITES)/signing

test-restarts: tool-temporal build ## crawl with real clients through edits, restarts and kills under `up`
	@$(need-linux)
	@$(call need,restarts,chromium scrapy node npm)
	$(TEST_TOOLS) -v -parallel 4 $(SUITES)/restarts

##@ Slow suites of `.ci/full faults`

# The planner's simulations and the compatibility check run nothing of the product concurrently, and would take minutes.
test-race-all: TIMEOUT := 30m
test-race-all: tool-temporal build ## run the race detector on all packages but those of the system tests (needs a C compiler)
	@$(TEST_RACE) $(filter-out %/internal/planner %/testsuite/compat,$(UNIT))

chaos: tool-chaos ## kill workers and Temporal while proxies change
	@bin/chaos lifecycle

chaos-fleet: tool-chaos ## test drift, health and orphan collection under faults
	@bin/chaos fleet

chaos-gcp: tool-chaos ## test the gcp provider against a failing fake
	@bin/chaos gcp

chaos-pool: tool-chaos ## kill workers and Temporal while Pools roll out, rotate, scale and lose a provider
	@$(need-linux)
	@bin/chaos pool

chaos-gateway: tool-chaos worker-static ## send requests through the gateway while proxies, sites and Temporal fail
	@$(need-linux)
	@bin/chaos gateway $(if $(OUTAGE),-outage $(OUTAGE))

chaos-folder: TIMEOUT := 90m
chaos-folder: tool-temporal build ## inject every pair of eight faults into a fleet folder under `up`
	@$(need-linux)
	$(TEST_TOOLS) -v -parallel 6 $(SUITES)/twofaults

test-outages: TIMEOUT := 45m
test-outages: tool-temporal build ## run Pools through the loss of a provider and of the worker
	@$(need-linux)
	$(TEST_TOOLS) -v $(SUITES)/outages

test-status: TIMEOUT := 30m
test-status: tool-temporal build ## require that `status` names each of nine faults, and a step that fixes it
	@$(need-linux)
	$(TEST_TOOLS) -v -parallel 5 $(SUITES)/status

# The longest night takes the whole default of --start-timeout.
test-nights: TIMEOUT := 60m
test-nights: tool-temporal build ## take run and doctor through seeded nights on four slow and unreliable fake clouds
	@$(need-linux)
	@$(call need,nights,curl)
	$(TEST_TOOLS) -v -parallel 64 $(SUITES)/nights

test-unattended: TIMEOUT := 30m
test-unattended: tool-temporal build ## make an owner's slips on a fake cloud, and require that real ntfy tells of them (root)
	@$(need-root)
	@$(call need,unattended,ntfy)
	$(TEST_TOOLS) -v -parallel 8 $(SUITES)/unattended

##@ Slow suites of `.ci/full providers`

contract: ## run the conformance suite on every provider and mutant
	@go run ./tools/contract
	$(TEST_TOOLS) -run FakeClientset ./providers/kubernetes

test-clouds: tool-temporal build ## run Pools on the fakes of gcp, aws, hetzner and digitalocean
	@$(need-linux)
	$(TEST_TOOLS) -v -parallel 4 $(SUITES)/clouds

test-moto: ## test the aws provider against moto
	@$(call need,moto,moto_server)
	$(TEST_TOOLS) -run '^TestMoto' ./providers/aws

# Without /dev/kvm, the guests are emulated, and the suite takes about half an hour.
test-integration-kvm: INTEGRATION_TIMEOUT := 60m
test-integration-kvm: tool-temporal tool-jaeger build ## test the kvm provider on real libvirt (root)
	@case " $(SKIP) " in *" kvm "*) echo "kvm: skipped by SKIP"; exit 0;; esac; \
	go run ./tools/kvmlab check && go run ./tools/kvmlab images || exit 1; \
	report=$$(mktemp) && trap 'rm -f "$$report"' EXIT && \
	KVM_REPORT=$$report $(TEST_INTEGRATION) -p 1 ./providers/kvm/... $(SUITES)/kvm && grep "^kvm: " "$$report"

test-integration-kubernetes: export PATH := $(PATH):/usr/sbin:/sbin
test-integration-kubernetes: ## test the kubernetes provider on real clusters (root)
ifeq ($(filter kubernetes,$(SKIP)),)
	@$(need-root)
	@$(call need,kubernetes,etcd containerd ctr runc debootstrap ip unshare nsenter /usr/lib/cni/bridge)
	@$(MAKE) --no-print-directory tool-temporal tool-kubernetes build
	$(TEST_INTEGRATION) ./testsuite/harness/kubelab
	@go test -c -tags=integration -o bin/kubernetes.test $(SUITES)/kubernetes
	@cd $(SUITES)/kubernetes && "$(CURDIR)/bin/kubernetes.test" -test.timeout $(INTEGRATION_TIMEOUT)
else
	@echo "kubernetes: skipped by SKIP"
endif

# The trap removes this run's namespaces and their processes if it is interrupted.
test-netns: tool-temporal build ## test open-proxy detection, lost connections and your own servers as exits, in network namespaces (root)
	@$(need-root)
	@$(call need,netns,ip squid tinyproxy sshd ssh nft curl openssl unshare)
	@export NETNS_PREFIX=egf$$$$; ours() { ip netns list | awk -v p="$$NETNS_PREFIX-" 'index($$1, p) == 1 {print $$1}'; }; \
	trap 'for n in $$(ours); do ip netns pids $$n | xargs -r kill -9; ip netns delete $$n; done' EXIT; \
	$(TEST_TOOLS) $(SUITES)/namespaces

##@ Slow suites of `.ci/full ship`

test-upgrade: TIMEOUT := 45m
test-upgrade: tool-temporal build ## upgrade running fleets from every release, and to a newer Temporal
	@$(call need,upgrade,conda-temporal)
	$(TEST_TOOLS) $(SUITES)/upgrade

test-install: tool-temporal build ## run a fleet after make install, from an archive and after go install
	@$(call need,install,git tar gzip)
	$(TEST_TOOLS) $(SUITES)/install

test-package: TIMEOUT := 30m
test-package: tool-temporal tool-nfpm ## install, upgrade and remove the .deb and the .rpm under a real systemd (root)
	@$(need-root)
	@$(call need,package,debootstrap systemd-nspawn unshare nsenter findmnt dpkg rpm git)
	$(TEST_TOOLS) $(SUITES)/package

test-chart: tool-helm tool-kubernetes ## install the Helm chart on a real API server
	@$(call need,chart,etcd)
	$(TEST_INTEGRATION) $(SUITES)/chart

test-image: export PATH := $(PATH):/usr/sbin:/sbin
test-image: ## run the container image under the Helm chart and under Docker Compose (root)
	@$(need-root)
	@$(call need,image,etcd containerd ctr runc debootstrap ip iptables unshare nsenter /usr/lib/cni/bridge coredns)
	@$(call need,image,docker dockerd docker-compose skopeo curl)
	@$(MAKE) --no-print-directory tool-temporal tool-helm tool-kubernetes
	$(TEST_INTEGRATION) -v $(SUITES)/image

test-compose: tool-temporal tool-temporal-server build ## run the Compose file's Temporal and worker on PostgreSQL (root)
	@$(need-root)
	@$(call need,compose,pg_isready busybox ip unshare curl)
	$(TEST_INTEGRATION) -v -run '^TestCompose_' $(SUITES)/cluster

test-portable: ## run `make test` and the tests of the two programs with the code for macOS, and with one loopback address
	@$(need-linux)
	@$(call need,macos,git ip unshare ps)
	@tools/portable.sh ./starter/internal/standalone/... ./starter/internal/cli ./worker/internal/worker

##@ Slow suites of `.ci/full operate`

test-operator: TIMEOUT := 45m
test-operator: tool-temporal build ## terminate, cancel, reset, delete and pause each workflow and schedule with Temporal's CLI
	@$(need-linux)
	@$(call need,operator,conda-temporal)
	$(TEST_TOOLS) -v -parallel 7 $(SUITES)/operator

test-runbooks: tool-temporal build ## run the install, upgrade and rotation runbooks
	@$(call need,runbooks,curl openssl)
	$(TEST_TOOLS) $(SUITES)/runbooks

test-alerts: tool-temporal build ## check the alerts and dashboard in Prometheus
	@$(need-linux)
	@$(call need,alerts,prometheus promtool curl)
	$(TEST_TOOLS) $(SUITES)/alerts

test-traces: tool-temporal tool-jaeger ## check traces in Jaeger
	$(TEST_TOOLS) $(SUITES)/traces

##@ Slow suites of `.ci/full scale`

SOAK := 20m
test-soak: TIMEOUT := 0
test-soak: tool-temporal build ## look for leaks in `up` under traffic, reloads and faults for SOAK=20m; a shorter run gives no verdict
	@$(need-linux)
	$(TEST_TOOLS) -v $(SUITES)/soak -soak $(SOAK)

e2e-memory: tool-temporal-server worker-static ## run PROXIES=2000 proxies on a worker with 128 MiB (root)
	@go build -o bin/memory $(SUITES)/memory
	@bin/memory $(if $(PROXIES),-proxies $(PROXIES))

e2e-cluster: tool-cluster ## test failover and recovery on a Temporal cluster (root)
	@bin/cluster

test-droplets: TIMEOUT := 60m
test-droplets: tool-temporal build ## create, rotate and delete a Pool of 100 within DigitalOcean's rate limits, on its fake
	@$(need-linux)
	$(TEST_TOOLS) -v $(SUITES)/droplets

test-adoption: tool-temporal ## adopt 300 proxies after the loss of Temporal's database
	$(TEST) -count=1 -run '^TestAdopt_RecoversFromLostDatabase$$' $(SUITES)/realserver -adopt 300

##@ Real accounts, which are billed

test-integration-aws: ## test in a real account; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealAccount$$' ./providers/aws

test-integration-digitalocean: ## test in a real account; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealTeam$$' ./providers/digitalocean

test-integration-gcp: ## test in a real project; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -run '^TestRealProject$$' ./providers/gcp

test-integration-hetzner: ## test in a real project; see docs/internals/real-accounts.md
	$(TEST_INTEGRATION) -v -run '^TestRealProject$$' ./providers/hetzner

##@ Benchmarks (see docs/internals/performance.md)

BENCH := $(if $(SIZES),-sizes $(SIZES)) $(if $(RUNS),-runs $(RUNS))
bench: tool-bench ## run all, for over two hours (needs haproxy, squid and strace); bench-NAME runs one
	@bin/bench $(BENCH)

bench-short: tool-bench ## run each once at a small size, to check that it works
	@$(need-linux)
	@$(call need,bench,haproxy squid strace)
	@bin/bench -short $(BENCH)

bench-%: tool-bench
	@bin/bench $(BENCH) $*

bench-create-cluster: tool-cluster tool-bench ## run bench-create on a Temporal cluster (root)
	@bin/cluster bin/bench $(BENCH) create

profile: tool-bench ## write CPU and heap profiles of PART=create to bin/profiles
	-@BENCH_PROFILE=bin/profiles bin/bench -profile bin/profiles $(BENCH) $(or $(PART),create) >/dev/null
	@for file in bin/profiles/*.cpu; do echo "$$file"; go tool pprof -top -nodecount 25 bin/bench "$$file" 2>/dev/null; done

##@ Release (see docs/internals/releasing.md)

# Releases have Go's default flags.
dist release-check: GOFLAGS := $(PLAIN_FLAGS)
dist: tool-sbom tool-nfpm ## build archives, packages, binaries, SBOMs and checksums into dist/; VERSION=v1.2.3 PLATFORMS=linux-amd64
	@tools/release.sh dist

IMAGE_FILE := bin/image.tar
image: ## build the container image into bin/image.tar, without an engine; VERSION=v1.2.3 ARCH=arm64 IMAGE=NAME:TAG
	@go run ./tools/image -version '$(VERSION)' -arch '$(ARCH)' -name '$(IMAGE)' -o '$(IMAGE_FILE)'

release-check: ## build twice and check that the binaries are identical
	@tools/release.sh check

release-notes: ## print the changelog section for VERSION=v1.2.3
	@tools/release.sh notes

licences: ## check dependency licences and write bin/THIRD_PARTY_LICENCES
	@tools/release.sh licences

RELEASES := testsuite/integration/upgrade/testdata/releases
compat-record: new-version clean-tree compat ## record HEAD as release VERSION=v1.2.3 for `make compat` and `make test-upgrade`
	COMPAT_RECORD=1 go test -count=1 -run '^TestCompat_' $(COMPAT)
	cp api/openapi.yaml testsuite/compat/testdata/openapi.yaml
	git rev-parse HEAD >testsuite/compat/testdata/release
	echo "$(VERSION:v%=%) $$(git rev-parse HEAD)" >>$(RELEASES)

new-version:
	@echo "$(VERSION)" | grep -Eqx 'v?[0-9]+\.[0-9]+\.[0-9]+' || \
	{ echo 'VERSION: "$(VERSION)" is not a version; name the release, such as VERSION=v1.2.3' >&2; exit 1; }
	@! cut -d' ' -f1 $(RELEASES) | grep -Fqx "$(VERSION:v%=%)" || \
	{ echo "VERSION: $(VERSION) is already in $(RELEASES); name a new release" >&2; exit 1; }

# Tools, built into bin/.

tool-bench: tool-temporal worker-static build
	@go build -o bin/bench ./testsuite/bench

tool-chaos: tool-temporal
	@go build -o bin/chaos ./testsuite/chaos

tool-cluster: tool-temporal tool-temporal-server build
	@go build -o bin/cluster $(SUITES)/cluster

tool-temporal:
	@$(TOOL) temporal

# Tests need the pinned Temporal. To run a fleet, an installed one saves minutes of compiling.
any-temporal:
	@if test ! -e bin/temporal && found=$$($(FAST_GC) go run ./starter/internal/companion/findtemporal) && test -n "$$found"; \
	then echo "using $$found"; else $(TOOL) temporal; fi

tool-temporal-server:
	@$(TOOL) temporal-server temporal-sql-tool

tool-jaeger:
	@$(TOOL) jaeger

tool-kubernetes:
	@$(TOOL) kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kwok

tool-helm:
	@$(TOOL) helm

tool-sbom:
	@$(TOOL) cyclonedx-gomod

tool-nfpm:
	@$(TOOL) nfpm

tool-vuln:
	@$(TOOL) govulncheck

tool-lint:
	@$(TOOL) golangci-lint workflowcheck actionlint

tool-gotestsum:
	@$(TOOL) gotestsum

tool-oasdiff:
	@$(TOOL) oasdiff
