# Targets need only Go and make unless their help says otherwise. See `make help`.

# The compiler is faster when it collects garbage less often. The limit holds the largest packages back.
FAST_GC  := GOGC=400 GOMEMLIMIT=$${GOMEMLIMIT:-2GiB}
TOOL     := $(FAST_GC) go run ./tools/build
MODULES  := . $(patsubst %/go.mod,%,$(wildcard tools/*/go.mod))
PACKAGES := ./...
SUITES   := ./testsuite/integration
TIMEOUT  := 15m
PREFIX   ?= /usr/local
# Not every shell expands the tilde in PREFIX=~/.local.
DEST      = $(DESTDIR)$(patsubst ~%,$(HOME)%,$(PREFIX))

# `make test` skips the tests that check testing.Short, unless it is given SHORT= or PACKAGES. It also leaves out two
# lists of packages, which are slow to link. `make test-system` runs all that it has left out.
SHORT    := -short
SYSTEM   := ./testsuite/e2e/... $(SUITES)/... ./testsuite/harness/... ./testsuite/bench/... ./testsuite/chaos/... ./tools/...
# The tests of these link the clouds' SDKs or a whole program, or would lengthen the first run for little gain.
SLOW_PACKAGES := ./providers/all ./providers/kvm/conn ./providers/kvm/image ./testsuite/compat ./testsuite/gcefake/... \
	./worker/internal/worker $(addprefix ./starter/internal/,backend/inventory doctor folder providertype/builtin standalone/...)
UNIT      = $(filter-out $(shell go list -e -find $(SYSTEM)),$(shell go list -e -find ./...))
QUICK     = $(filter-out $(shell go list -e -find $(SLOW_PACKAGES)),$(UNIT))
# The slowest packages mostly wait, so they start first and get an extra job.
SYSTEM_FIRST := $(SUITES)/realserver ./testsuite/e2e ./starter/internal/doctor
# To stay within its time, the gate sets SKIP_LONG, which leaves these system tests to the suite "system".
LONG_TESTS := TestOwnProvider_RunsAFleetAndLeavesNoInstance TestHistory_GrowsUnderFiftyEventsPerDay \
	TestFeedback_AppliesEachReportOnceUnderLoad TestPool_KeepsTheListedMemberWhileVisibilityLags \
	TestUp_StartsWithTheFaultsThatItRanWith TestUp_FillsFromStandbyWhileTargetAndPrimaryAreDown
SKIPPED   = $(if $(SKIP_LONG),-skip "^($$(echo $(LONG_TESTS) | tr ' ' '|'))$$")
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
TEST       = go test -vet=off -p $(JOBS) -timeout $(TIMEOUT)
TEST_TOOLS = go test -count=1 -tags=tools -timeout $(TIMEOUT)
# A test that lacks the pinned Temporal fails under make. Under a bare `go test`, it takes another or is skipped.
export TEST_UNDER_MAKE := 1

need-linux = test "$$(uname -s)" = Linux || { echo "make $@ needs Linux" >&2; exit 1; }

include testsuite/suites.mk

.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))

##@ Every day

run: tool-temporal build ## run Temporal, the worker, the API, the gateway, two sample proxies and a sample Pool
	@exec bin/egressfleet dev

clean-dev: tool-temporal build ## delete the proxies and state of `make run`
	@exec bin/egressfleet dev clean

build: ## build bin/egressfleet and bin/egressfleet-worker
	@test -x bin/egressfleet || echo "building the CLI and the worker; the first time, this step takes about 5 minutes on two cores"
	@$(FAST_GC) go build -buildvcs=$(STAMP) $(if $(DWARF),,-ldflags=-w) -o bin/ ./starter/egressfleet ./worker/egressfleet-worker

install: tool-temporal build ## install the CLI, the worker and Temporal under PREFIX=/usr/local; DESTDIR stages them
	@tools/install.sh install "$(DEST)" "$$(go env GOOS)-$$(go env GOARCH)" bin/egressfleet bin/egressfleet-worker bin/temporal
	@echo "installed egressfleet and egressfleet-worker in $(DEST)/bin"

# TEST_RUN_ID keeps the tests that run programs out of the cache; see testsuite/harness/testcache.
test: tool-temporal tool-gotestsum build ## run the unit, workflow, conformance and replay tests, and one fleet on the real programs
	@echo "running the tests; on two cores, this takes about 6 minutes the first time, and 1 to 3 after an edit"
	@TEST_RUN_ID="$$(date) $$$$" $(FAST_GC) bin/gotestsum --format-hide-empty-pkg --hide-summary skipped --raw-command -- \
	$(TEST) -json $(if $(filter ./...,$(PACKAGES)),$(SHORT) $(QUICK),$(PACKAGES))

test-system: tool-temporal build ## run the end-to-end tests, those on a real Temporal, the simulations and the other slow tests
	@$(TEST) -count=1 -parallel $(PARALLEL) $(SKIPPED) $(SYSTEM_FIRST) $(SYSTEM) $(SLOW_PACKAGES) $(if $(SHORT),$(QUICK))

lint: tool-lint ## run golangci-lint, workflowcheck and actionlint
	bin/golangci-lint run $(LINT_FLAGS) $(PACKAGES)
	cd tools/temporal && ../../bin/golangci-lint run $(LINT_FLAGS) --build-tags=disable_grpc_modules .
	bin/workflowcheck -config tools/lint/workflowcheck.yaml ./workflows/...
	bin/actionlint

generate: ## regenerate the API code and the reference pages
	go generate $(PACKAGES)

help: ## list the targets
	@awk 'BEGIN {FS = ":.*## "} /^##@/ {print gap substr($$0, 5); gap = "\n"} /^[a-z0-9-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' \
	Makefile
	@printf '\n%s\n' '.ci/full --help lists the slow suites. testsuite/suites.mk has the benchmarks and the tests in real accounts.'

##@ Develop

run-gcp-fake: tool-temporal build ## like run, with a fake Compute Engine and temporary state
	@go build -o bin/gcefaked ./testsuite/gcefake/gcefaked
	@export EGRESSFLEET_DEV_DIR="$${EGRESSFLEET_DEV_DIR:-.dev-gcp-fake}"; exec bin/egressfleet dev \
	--providers docs/samples/gcp/fake.yaml --proxies docs/samples/gcp/fake-proxies.yaml --beside 'gcefaked -guests'

worker-static:
	@CGO_ENABLED=0 go build -buildvcs=$(STAMP) -ldflags='-s -w' -o bin/worker-static ./worker/egressfleet-worker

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
	@.ci/full --check sites
	$(TEST_TOOLS) -parallel 4 $(SUITES)/scrapy

# By default, each program sleeps for a second at its exit.
TEST_RACE = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race
test-race: tool-temporal ## run the race detector on the concurrent packages, except the slowest (needs a C compiler)
	@packages=$$(tools/racy.sh $(UNIT)) && $(TEST_RACE) -short $$packages

PY_LINT     := tools/lint/python.cfg
PYTHON_DIRS := api/client/scrapy/egressfleet_scrapy api/client/scrapy/tests testsuite/harness/crawler/testdata docs/samples/practice_site.py \
	testsuite/integration/run/testdata testsuite/bench/pacing/testdata testsuite/bench/gateway/testdata
lint-python: ## run flake8 and mypy (needs them, and the Python packages in .ci/run)
	flake8 --config $(PY_LINT) $(PYTHON_DIRS)
	mypy --config-file $(PY_LINT) $(PYTHON_DIRS)

verify: vet format generated tidy clean-tree ## check vet, formatting, generated files and modules

COMPAT := ./testsuite/compat ./internal/access ./internal/config ./starter/internal/cli ./worker/internal/worker
compat: tool-oasdiff ## check compatibility with the last release
	go test -count=1 -tags=tools -run '^TestCompat_' $(COMPAT)
	go test -count=1 ./testsuite/replay

# The part of compat that `make test-system` lacks, because it needs oasdiff.
compat-openapi: tool-oasdiff
	$(TEST_TOOLS) ./testsuite/compat

replay-record: tool-temporal build ## record the histories that reach workflow code which no other does; RUN=TestName
	@recorded=$$(mktemp -d) && trap 'rm -rf "$$recorded"' EXIT && \
	$(TEST) -count=1 -run '$(RUN)' $(SUITES)/realserver -args -record "$$recorded" && \
	go run ./tools/replayreach -keep "$$recorded"

compose-check: ## check docker-compose.yaml without a container engine
	go test -count=1 $(SUITES)/compose

FUZZTIME := 30s
fuzz: ## run each fuzz test for FUZZTIME
	@grep -ro --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | while read -r file name; do \
	go test -run '^$$' -fuzz "^$$name$$" -fuzztime $(FUZZTIME) "$${file%/*}" || exit 1; done

govulncheck: tool-vuln ## check the CLI, the worker and the bundled Temporal against https://vuln.go.dev
	go run ./tools/vulncheck

vet: vet-host vet-macos

# The tags only add files, so one pass covers the code without them too.
vet-host:
	go vet -tags=integration,tools $(PACKAGES)
	go vet -C tools/temporal -tags=disable_grpc_modules .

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
	@$(MAKE) --no-print-directory replay-record RUN=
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

tool-%:
	@$(TOOL) $*

tool-temporal-server:
	@$(TOOL) temporal-server temporal-sql-tool

tool-kubernetes:
	@$(TOOL) kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kwok

tool-sbom:
	@$(TOOL) cyclonedx-gomod

tool-vuln:
	@$(TOOL) govulncheck

tool-lint:
	@$(TOOL) golangci-lint workflowcheck actionlint
