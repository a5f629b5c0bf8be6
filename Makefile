# make alone lists the common targets, and make help-all the rest.
.DEFAULT_GOAL := help
SHELL := /bin/bash
export CGO_ENABLED ?= 0
# Tests then share compiled packages with the binaries that they build, and with other checkouts.
export GOFLAGS += -trimpath
# The binaries are stripped anyway, and compiling without debug information takes a sixth less time.
export GOFLAGS += -gcflags=all=-dwarf=false
export PATH := $(CURDIR)/bin/tools:$(PATH)
# It would redirect the cd commands of the scripts.
unexport CDPATH

VERSION = $(shell scripts/version --go)
LDFLAGS = -s -w -X main.version=$(VERSION)
FUZZTIME ?= 1m
ROUNDS ?= 5
PEER_ROUNDS ?= 3
NETWORK_ROUNDS ?= 15
ROUTER_ROUNDS ?= 9
CROWD ?= 5000
DATA_MB ?= 1024
DATA_ROUNDS ?= 3
SEEDS ?= 10000
EXCHANGES ?= 4000
# The releases that make test-upgrade starts from, oldest first.
RELEASES ?= $(shell awk '/^[0-9]/ { print $$1 }' internal/util/build/releases)
# What make test-packages and make test-vm upgrade from.
BEFORE ?= $(lastword $(RELEASES))

# Results are not cached: the cache does not see the programs that tests build, so it would pass a broken daemon.
# Random tests use a fixed seed, so that only a change can break them; `make soak` varies it.
# The linter runs vet, so go test need not.
TEST := RAPID_SEED=$(or $(RAPID_SEED),1) scripts/test -count=1 -vet=off $(TESTFLAGS)
OPERATIONS = go test -C test/operations -count=1 -vet=off -timeout 0 -first=$(or $(SEED),1) $(if $(SCRIPT),-script='$(abspath $(SCRIPT))' -transcript) $(if $(REPLICAS),-replicas) $(if $(PREVIEWS),-previews) $(if $(SEEDED),-seeded) $(if $(COPIES),-copies) $(if $(MOUNTS),-mounts) $(if $(ENVIRONMENTS),-environments)
# These two packages are mostly tested against the real kernel, with namespaces and containers.
KERNEL := ./nodeagent/network ./nodeagent/runtime
# The tests of the test tools themselves.
TOOLS := ./test/flaky ./test/report ./test/bench/... ./internal/testutil/...
# The slowest package comes first, so that it does not run alone at the end.
UNIT = ./manager $$(go list -find ./... | grep -vxF "$$(go list -find $(KERNEL) $(TOOLS) ./test/...)") ./test/arch
# The packages whose tests take more than about five seconds.
SLOW := ./cmd/gitswarm ./daemon ./gitsync ./gitsync/compose ./internal/migrate/cutover ./internal/testutil/... ./manager \
	./manager/api ./manager/blobs ./manager/certificates ./manager/dispatcher ./manager/peers ./manager/secrets \
	./manager/store ./nodeagent ./nodeagent/archive ./nodeagent/network/... ./nodeagent/router ./nodeagent/runtime/... ./test/...
# One test for each core promise: rollback, zero downtime, failover, HTTPS, volumes and secrets.
CORE_E2E := StackGoesBackAsAWhole|StartFirstNeverHasFewer|AnotherManagerLeads|TasksOfADeadWorker|FirstRouteServesHTTPS|VolumesKeepTheirData|SecretReachesOnly
# Slow tests whose subject other tests in CI also cover. test/arch checks that each guarantee keeps one.
NIGHTLY_E2E := IdlePreviewWakes|RestoreIsInvisible|ServiceSurvivesDrainAndLoss|RestoredClusterFindsNewer|HostDirectoryWaitsForADrainedNode|SoakNoElection|SoakKilledManagers|PreviewsLeaveNothing|BadClientsDoNot|RealFilesRun|RealApplicationLoses|PopularAppLayouts|ObservabilityExample|ClockExample|GRPCInterop|CrashesAreReported|UpgradeReplacesEveryDaemon|DisasterRecoveryCommands|InstallationCommandsWork|KeyValueStoreOnACluster|GuestbookExample|WebsiteExample|DaemonOfAnotherBuild|VolumeMoveKeepsEveryRow|MountThatIsTooLargeToUpload|RolloutsEndAsTheyWouldHave|LiveDatabaseBackupRestores|HTTPPortStaysWithCurrentOwner|RouterUsesPortOfEachRevision|OneManagersStateIsEnough|CronJobRunsOnSchedule|ColdStartWithExpiredCerts|PreStartAfterAndWindowsOrder|PreviewURLShowsWhyNothingServes|ADatabaseKeepsItsRowsAndBackups|RestoreReplacesAnInterruptedImport|AnOldLineIsFound|RolloutsAreJudgedByRequests|NodeLostDuringAFileBackup|ASyncAvoidsTheManager|EveryMountKeepsItsRows|BrokenSiteWithoutVisitors|WhatTheEnvironmentLacks|AProgramThatListensLate|ContainersLiveThroughTheDaemonsDeath
# The packages in which goroutines share the most state.
CONCURRENT := ./internal/util/h2 ./internal/supervisor ./internal/wire
TAGS := applications,browser,builds,clustered,data,docker,h2spec,packages,typecheck,upgrades,vm,workflows

# The groups of make ci and make nightly. Each is a job in .github/workflows.
CI_static := verify lint-scripts test-types docs test-cross lint
CI_unit := test test-tools race-short
CI_e2e := test-e2e-rest test-kernel test-builder test-upgrade-short test-page-short test-costs demo
CI_model := test-sim test-operations-short test-differential test-chaos-short
# On one machine, stages with real daemons must not share the cores with much else: a starved daemon
# misses heartbeats, and its containers time out. verify runs alone because it rewrites files, and
# test and test-e2e-rest because they need every core. The static checks use the time in which the daemons
# wait, the heavy ones at the lowest priority.
CI_ALONE := verify test test-e2e-rest
CI_DAEMONS := test-costs test-operations-short + test-upgrade-short test-chaos-short demo + lint test-cross lint-scripts test-types docs
CI_LONG := test-kernel + test-page-short
CI_SHORT := $(filter-out $(CI_ALONE) $(CI_DAEMONS) $(CI_LONG),$(CI_static) $(CI_unit) $(CI_e2e) $(CI_model))
CI_all := $(CI_ALONE) '$(CI_DAEMONS)' '$(CI_LONG) + $(CI_SHORT)'
NIGHTLY_static := vet cross
NIGHTLY_unit := race test-history-costs test-sops test-traefik test-h2spec
NIGHTLY_e2e := test-e2e-slow test-demos test-hosts test-page test-docker test-import test-upgrade test-packages test-shares test-data \
	test-builds test-workflows test-applications test-vm demo-preview
NIGHTLY_model := test-operations-new test-admission test-differential-long test-compose test-chaos test-clustered chaos soak
NIGHTLY_all := $(NIGHTLY_static) $(NIGHTLY_unit) $(NIGHTLY_e2e) $(NIGHTLY_model)
# Some shells export GROUP with the name of the user's group, so only the command line sets it.
GROUP := all
STAGES = GITSWARM_TEST_STRICT=1 scripts/stages --record bin/$@ $(if $(FAILED),--failed)
RERUN = { echo "The logs are in bin/$@. To run only the failed stages again: make $@ GROUP=$(GROUP) FAILED=1"; exit 1; }
LIST = awk -F':.*\#\# ' '/^\#\#@/ { if (sections++ == $(1)) exit; print "\n" substr($$0, 5) } /^[a-z0-9-]+:.*\#\# / { printf "  make %-$(2)s %s\n", $$1, $$2 }' Makefile

##@ Common targets

.PHONY: help
help:
	@$(call LIST,1,11)

.PHONY: demo
demo: ## a rolling update and a rollback, with real containers (KEEP=1 keeps it running)
	@KEEP=$(KEEP) VM=$(VM) scripts/demo

.PHONY: test
test: compile-tests lab-binaries ## unit tests and the core end-to-end tests; it lists those that this host cannot run
	@GITSWARM_LAB_BIN='$(CURDIR)/bin/lab' scripts/stages 'test-unit + test-e2e-core'

.PHONY: test-short
test-short: ## only the fast unit tests
	@$(TEST) -short $$(go list ./... | grep -vxF "$$(go list $(SLOW))")

.PHONY: build
build: compile ## build the binaries in bin/
	@BUILDER=1 scripts/build bin '$(LDFLAGS)'

.PHONY: packages
packages: ## build the packages and clients in dist/ (GOARCH=arm64 for ARM)
	@scripts/packages
	@scripts/clients

.PHONY: lint
lint: ## run golangci-lint and go vet
	@nice -n 19 scripts/lint $(TAGS)

.PHONY: verify
verify: ## format, tidy and regenerate; fails if that changes anything
	gofmt -l -w .
	go mod tidy
	go -C builder mod tidy
	go -C test/conformance mod tidy
	go -C test/traefik mod tidy
	go test -vet=off ./gitsync/compose ./gitsync/compose/routes ./manager/api ./manager/claims ./manager/status ./policy ./internal/schema ./cmd/gitswarm -run TestTheManual -update
	git diff --exit-code

# The run is bound by CPU time. The compiler, the linter and the tests need less if they collect garbage less often.
.PHONY: ci
ci: export GOGC = 400
ci: check-host ## what every change must pass (needs root; GROUP=static|unit|e2e|model, FAILED=1)
	@$(if $(filter static,$(GROUP)),,$(MAKE) --no-print-directory setup-ci)
	@GITSWARM_LAB_BIN='$(CURDIR)/bin/lab' $(STAGES) $(CI_$(GROUP)) || $(RERUN)

.PHONY: nightly
nightly: check-host setup-data ## everything that make ci leaves out (needs root; hours; GROUP, FAILED=1)
	@$(STAGES) $(NIGHTLY_$(GROUP)) || $(RERUN)

.PHONY: help-all
help-all: ## list all targets, by group
	@$(call LIST,-1,22)

##@ Setup and maintenance

.PHONY: setup
setup: ## install the Debian packages that the demo and the tests need
	@scripts/setup

.PHONY: setup-data
setup-data: setup ## install SeaweedFS, MinIO and restic from conda-forge, and other programs for the backup tests
	@scripts/setup --data
	@scripts/conda-tools weed=seaweedfs 'restic=restic>=0.17' minio=minio-server mc=minio-client

.PHONY: setup-ci
setup-ci: setup-data lab-binaries
	@go -C builder build -ldflags '-s -w' -o ../bin/lab/ ./cmd/gitswarm-builder

# Tests share these binaries instead of linking their own.
.PHONY: lab-binaries
lab-binaries:
	@scripts/compile ./cmd/... ./examples/app
	@set -o pipefail; go build -ldflags '-s -w' -o bin/lab/ ./examples/app | scripts/build bin/lab

.PHONY: check-host
check-host:
	@$(if $(CI_$(GROUP)),,$(error there is no group "$(GROUP)"; use static, unit, e2e or model))
	@[ $(GROUP) = static ] || reason=$$(scripts/probe containers) || \
		{ echo "make $(MAKECMDGOALS) must run containers, but $$reason. Use make test, which skips what cannot run." >&2; exit 1; }

.PHONY: compile
compile:
	@scripts/compile ./cmd/... ./examples/app ./test/demo/...

.PHONY: compile-tests
compile-tests:
	@! scripts/probe namespaces >/dev/null || scripts/setup || echo "Tests that need these packages will be skipped."
	@scripts/compile -test $(UNIT) ./test/e2e ./test/report

.PHONY: bpf
bpf: ## compile the eBPF programs (needs clang, llvm and libbpf-dev; go build does not)
	nodeagent/network/balancing/bpf/build

.PHONY: released
released: ## freeze what this version offers in api/ (see RELEASING.md)
	go test -vet=off ./test/arch ./manager/api ./cmd/gitswarm ./gitsync ./gitsync/compose ./daemon ./manager/dockerapi ./internal/kv/consul -run TestReleased -update

##@ More demos

.PHONY: demo-cluster
demo-cluster: setup compile ## form a five-node cluster, then kill its leader during a rollout, and a worker (needs root; under 3 minutes)
	@go run ./test/demo/cluster

.PHONY: demo-network
demo-network: setup compile ## service discovery and the routing mesh on five nodes, one of them partitioned (needs root; under 3 minutes)
	@go run ./test/demo/network

.PHONY: demo-https
demo-https: setup compile ## HTTPS on five nodes under load, through a crash, a partition, a rollout and an upgrade (needs root; under 3 minutes)
	@go run ./test/demo/https

.PHONY: demo-build
demo-build: setup compile ## build from source on three nodes: a code change, a rollback, a broken Dockerfile, a lost node (needs root; under 2 minutes)
	@go run ./test/demo/build

.PHONY: demo-recovery
demo-recovery: setup-data compile ## fail over PostgreSQL under writes, follow the runbook for a lost site, and undo a migration (needs root; about 4 minutes)
	@go run ./test/demo/recovery

.PHONY: demo-postgres-ha
demo-postgres-ha: ROUNDS = 10
demo-postgres-ha: setup compile ## kill, partition and reboot the primary of examples/postgres-ha under pgbench (needs root; about 25 minutes; ROUNDS=10, SEED)
	@scripts/setup --pgbench
	@go run ./test/chaos -v -scenario postgres-ha -rounds $(ROUNDS) $(if $(SEED),-seed $(SEED))

.PHONY: demo-preview
demo-preview: setup compile ## pull request previews and migration rehearsals, with a real Gitea (needs root; about 10 minutes; STORY=review|rehearsal, MEGABYTES=500, SCREENSHOTS=docs/images updates the screenshots)
	@scripts/setup $(if $(filter rehearsal,$(STORY)),$(if $(SCREENSHOTS),--browser),--docker --browser)
	@gitea=$$(scripts/gitea) && PATH="$$gitea:$$PATH" go run ./test/demo/preview \
		-story '$(STORY)' -screenshots '$(SCREENSHOTS)' $(if $(MEGABYTES),-megabytes $(MEGABYTES))

##@ Static checks

.PHONY: lint-scripts
lint-scripts: ## run shellcheck on the scripts, oxlint on the web UI and actionlint on the workflows
	@scripts/setup --ci
	git grep -l -E '^#!/.*(/| )(ba)?sh$$' -- ':!*.go' ':!*.md' ':!*testdata/*' | xargs shellcheck --severity=warning
	npx --yes oxlint@1.101.0 --deny-warnings --ignore-pattern '**/vendor/**' manager/page/assets
	@scripts/conda-tools actionlint=actionlint=1.7.12
	actionlint

# The libraries are installed for their types, in the versions that the web UI vendors.
.PHONY: test-types
test-types: ## check the web UI with tsc --checkJs, against types from the OpenAPI document
	@npm install --silent --prefer-offline --ignore-scripts --no-audit --save-exact --prefix bin/typecheck \
		typescript@7.1.2 $$(awk '$$1 == "fetch" { print $$2 "@" $$3 }' scripts/page-libraries)
	@$(TEST) -v -tags typecheck ./test/typecheck

.PHONY: docs
docs: ## the manual as a static site with search, in site/
	@scripts/setup --docs
	mkdocs build --strict

.PHONY: test-cross
test-cross: ## type-check the binaries for ARM, macOS and Windows
	@nice -n 19 env GOGC=400 $(TEST) ./test/cross

.PHONY: vet
vet: ## run go vet on the code that make lint leaves out
	go vet -tags race ./gitsync/compose
	go -C test/conformance vet ./...
	go -C test/traefik vet ./...

.PHONY: cross
cross: ## check that everything builds for ARM, and gitswarm-client for macOS and Windows
	GOARCH=arm64 go build ./cmd/...
	GOARCH=arm64 go -C builder build -o /dev/null ./cmd/...
	scripts/clients bin/clients

##@ Unit tests

# Most of these programs are short-lived, and many tests only wait.
.PHONY: test-unit
test-unit: ## the unit tests of make test
	@GOGC=400 $(TEST) -timeout 20m -p 4 $(UNIT)

.PHONY: test-tools
test-tools: setup ## the tests of the test tools
	@$(TEST) $(TOOLS)

.PHONY: race-short
race-short: ## the most concurrent packages under the race detector
	@CGO_ENABLED=1 $(TEST) -race -short $(CONCURRENT)

.PHONY: race
race: setup ## all unit tests under the race detector (needs gcc)
	CGO_ENABLED=1 go test -race -timeout 30m $$(go list ./... | grep -v 'test/e2e\|test/demo\|test/chaos\|test/costs\|test/operations')

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME (default 1m)
	@scripts/fuzz $(FUZZTIME)

.PHONY: test-sops
test-sops: setup-data ## compare encryption and decryption with the real sops and age
	@scripts/conda-tools sops=go-sops
	@$(TEST) ./gitsync/sops

.PHONY: test-traefik
test-traefik: ## compare our routes for Traefik labels with Traefik's own (STACKS=DIR for your Compose files)
	$(if $(STACKS),STACKS="$$(realpath '$(STACKS)')") go -C test/traefik test -count=1 -v .

.PHONY: test-h2spec
test-h2spec: ## HTTP/2 conformance of the reverse proxy, over TLS and h2c (about a minute)
	go test -tags h2spec -count=1 -v ./nodeagent/router -run H2spec

.PHONY: test-flaky
test-flaky: FLAKY = go run ./test/flaky -loops $(or $(LOOPS),4) $(if $(SEED),-seed $(SEED)) -packages '$(PACKAGES)' -run '$(RUN)'
test-flaky: setup-data ## repeat the tests of make ci in random order next to busy loops (needs root; hours; UNIT_RUNS=10, E2E_RUNS=3, LOOPS=4, PACKAGES=REGEXP, RUN=REGEXP, SEED)
	@$(FLAKY) -runs $(or $(UNIT_RUNS),10) -jobs 4 test-unit test-tools test-sim; unit=$$?; \
	$(FLAKY) -runs $(or $(E2E_RUNS),3) test-e2e-core race-short $(filter-out demo test-sim,$(CI_e2e) $(CI_model)) && exit $$unit

##@ Kernel and end-to-end tests

.PHONY: test-kernel
test-kernel: setup ## networks and containers against the real kernel
	@$(TEST) -timeout 20m $(KERNEL)

.PHONY: test-builder
test-builder: setup ## the builder module
	@scripts/test -C builder -count=1 -vet=off $(TESTFLAGS) ./...

.PHONY: test-e2e-core
test-e2e-core: ## the end-to-end tests of make test
	@GOGC=400 $(TEST) -timeout 20m ./test/e2e -run '$(CORE_E2E)'

.PHONY: test-e2e-rest
test-e2e-rest: setup ## the end-to-end tests that make ci adds to make test
	@$(TEST) -timeout 40m ./test/e2e -skip '$(CORE_E2E)|$(NIGHTLY_E2E)'

.PHONY: test-e2e-slow
test-e2e-slow: setup-data ## the end-to-end tests that make ci leaves out (needs root)
	@$(TEST) -timeout 60m ./test/e2e -run '$(NIGHTLY_E2E)'

.PHONY: test-costs
test-costs: setup ## Raft entries, fsyncs, processes, netlink messages, allocations and git cache bytes per operation, against their budgets (needs root; about 2 minutes)
	@scripts/setup --costs
	@$(TEST) -timeout 20m -v ./test/costs

.PHONY: test-history-costs
test-history-costs: ## the cost of history and status with 100 and with 100,000 stored changes (about a minute)
	@$(TEST) -v ./manager/internal/history -run TestCost -costs

.PHONY: test-demos
test-demos: setup-data ## every demo except demo-preview and demo-postgres-ha (needs root)
	@$(TEST) -timeout 25m ./test/demo/...

.PHONY: test-hosts
test-hosts: ## make demo and make test as ordinary users and in Docker containers (needs root)
	@scripts/test-hosts

.PHONY: test-page-short
test-page-short: ## the web UI of a fake cluster in Chromium
	@scripts/setup --browser
	@AXE="$$(scripts/axe)" $(TEST) -timeout 25m -tags browser ./test/browser -skip 'OIDCLogin|ProviderIsDown|ManagerFailover|OnRealCluster|PerformanceBudget'

.PHONY: test-page
test-page: ## the web UI in Chromium, with OIDC login and manager failover (needs root; about 5 minutes; SCREENSHOTS=docs/images updates the screenshots)
	@scripts/setup --browser
	gitea=$$(scripts/gitea) && PATH="$$gitea:$$PATH" AXE="$$(scripts/axe)" SCREENSHOTS='$(if $(SCREENSHOTS),$(abspath $(SCREENSHOTS)))' go test -tags browser -count=1 -v ./test/browser -download

.PHONY: test-upgrade-short
test-upgrade-short: setup ## one upgrade from the last release
	@dir=$$(scripts/release-build $(lastword $(RELEASES))) && \
	$(TEST) -tags upgrades -timeout 20m ./test/upgrade -run DocumentedSteps -releases "$$dir"

.PHONY: test-upgrade
test-upgrade: setup-data ## upgrade three-node clusters of each release under load (needs root; about 3 minutes each; RELEASE_DIRS="DIR…" for prebuilt releases)
	dirs='$(abspath $(RELEASE_DIRS))'; [ -n "$$dirs" ] || for release in $(RELEASES); do dirs+=" $$(scripts/release-build $$release)" || exit; done; \
	go test -tags upgrades -count=1 -v -timeout 60m ./test/upgrade -releases "$$dirs"

.PHONY: test-shares
test-shares: setup ## NFS and SMB volumes against real servers, in a kernel that supports both (needs root; about 2 minutes)
	@scripts/setup --kernel
	set -o pipefail; go test -count=1 -v -exec $(CURDIR)/scripts/kernel ./nodeagent/runtime -run '^TestShares' | tee /dev/stderr | grep "^--- PASS: TestSharesMount" >/dev/null

.PHONY: test-data
test-data: setup-data ## dumps and restores of five real database servers, and the slow backup tests (needs root)
	@scripts/setup --databases
	@scripts/databases
	@$(TEST) -timeout 30m -tags data -p 1 ./manager/internal/dbdump ./nodeagent/internal/volumesync ./test/bench/data
	@$(TEST) -timeout 30m -tags data ./test/e2e -run 'SeededPreview|StagingIsRefreshed|DeletedRowsAreRecovered|DrillJudges|OffsiteBackupsRestore|SiteIsRestored|PushedImageIsRestored'
	@$(TEST) -timeout 60m -tags data ./test/e2e -run 'ContinuousBackups|MajorUpgrade'
	@$(TEST) -timeout 30m -tags data ./test/chaos -run 'Sabotage'

.PHONY: test-builds
test-builds: setup ## the tests behind the tag "builds": comparison with docker build, and a real Gitea (needs root; installs docker.io)
	@scripts/setup --docker
	@gitea=$$(scripts/gitea) && engine=$$(scripts/docker-engine) && PATH="$$gitea:$$PATH" DOCKER_ENGINE="$$engine" scripts/test-tag builds

.PHONY: test-workflows
test-workflows: setup-data ## the tests behind the tag "workflows": up, environments and laptop commands, with a real Gitea and sshd (needs root)
	@scripts/setup --ssh
	@gitea=$$(scripts/gitea) && PATH="$$gitea:$$PATH" scripts/test-tag workflows

.PHONY: test-applications
test-applications: setup-data ## WordPress, MediaWiki, Gitea and nginx through mistakes, good releases, bad migrations and a lost disk (needs root; up to 35 minutes; RUN=REGEXP selects stacks of the first two)
	@scripts/databases gitea
	go test -tags applications -count=1 -vet=off -v -timeout 60m ./test/applications $(if $(RUN),-run='Mistakes/$(RUN)')

.PHONY: test-import
test-import: setup ## migrate a Compose project and ten Docker Swarm stacks with their data, under load (needs root; installs docker.io; about 5 minutes)
	@scripts/setup --docker
	go run ./test/migrate -compose "$$(scripts/docker-compose)"
	go run ./test/migrate

.PHONY: test-docker
test-docker: setup ## the Docker API against the docker CLI, Traefik 2 and 3, and Prometheus (needs root; under 5 minutes)
	traefiks=$$(scripts/traefik) && DOCKER_CLIENTS="$$(scripts/docker-clients)" TRAEFIKS="$$traefiks" go test -tags docker -count=1 -v -timeout 20m ./test/dockerapi

.PHONY: test-packages
test-packages: setup ## install, upgrade and purge the packages on fresh Debian hosts with systemd (needs root; about 10 minutes; BEFORE=COMMIT to upgrade from)
	@scripts/setup --packages
	go test -tags packages -count=1 -v -timeout 60m ./test/packages -run '$(RUN)' -before '$(BEFORE)'

.PHONY: test-vm
test-vm: UPGRADE_FROM ?= $(BEFORE)
test-vm: setup ## the deb on two emulated Debian 13 VMs: ufw and firewalld, install, node add, deploy, upgrade, reboot, power cut, build, node rm (needs root; about an hour; UPGRADE_FROM=COMMIT, RUN=HostFirewalls)
	@scripts/setup --vm --firewalls
	go test -count=1 ./nodeagent/network -run HostFirewall
	go test -tags vm -count=1 -v -timeout 4h ./test/vm -run '$(RUN)' -before '$(UPGRADE_FROM)'

##@ Model and chaos tests

.PHONY: test-sim
test-sim: ## a few seeds of the simulation
	@GOGC=400 $(TEST) ./test/sim

.PHONY: simulate
simulate: ## simulate SEEDS clusters with faults in virtual time (default 10000)
	@scripts/simulate $(SEEDS)

.PHONY: test-operations-short
test-operations-short: setup-data ## the scripts and fixed seeds of the operations test
	@$(TEST) -v -timeout 20m ./test/operations

.PHONY: test-operations
test-operations: setup-data ## random sequences of commits and commands, SEEDS simulated ones and REAL=100 on real daemons (needs root; hours; SEED, BINARY, JOBS, SCRIPT, REPLICAS, PREVIEWS, SEEDED, COPIES, MOUNTS, ENVIRONMENTS; RECOVERY=50 runs only that many short real ones, each with a site recovery)
	@$(if $(filter 0,$(SEEDS))$(BINARY)$(RECOVERY),:,$(OPERATIONS) -run TestSimulated -seeds $(SEEDS) -jobs $(or $(JOBS),$$(nproc)))
	@$(if $(filter 0,$(REAL)),:,$(OPERATIONS) -run TestReal -binary '$(abspath $(BINARY))' \
		$(if $(RECOVERY),-recovery -seeds $(RECOVERY) -steps 4 -jobs $(or $(JOBS),6) -shrink 0,-seeds $(or $(REAL),100) -jobs $(or $(JOBS),4) -shrink 20))

.PHONY: test-operations-new
test-operations-new: ## make test-operations with seeds that have never run
	@seed=$$(date +%s)000; echo "first seed: $$seed"; $(MAKE) --no-print-directory test-operations SEED=$$seed SEEDS=1000 REAL=20

.PHONY: test-admission
test-admission: ## plant faults and remove admission checks in turn, and expect the operations test to notice
	@scripts/mutate-admission

.PHONY: test-differential
test-differential: ## compare the reverse proxy with nginx and httputil.ReverseProxy (installs nginx; EXCHANGES=4000, SEED=1)
	@scripts/setup --nginx
	@$(TEST) -v -timeout 2h ./test/differential -exchanges $(EXCHANGES) -seed $(or $(SEED),1)

.PHONY: test-differential-long
test-differential-long:
	@$(MAKE) test-differential EXCHANGES=100000 SEED=$$(date +%s)

.PHONY: test-compose
test-compose: ## run generated projects with Docker Compose, gitswarm up and git, and compare (needs root; installs docker.io; PROJECTS=200, SEED=1, BINARY, JOBS)
	@scripts/setup --docker
	@compose=$$(scripts/docker-compose) && go test -C test/compose -count=1 -vet=off -timeout 0 -compose "$$compose" \
		-projects $(or $(PROJECTS),200) -seed $(or $(SEED),1) -jobs $(or $(JOBS),8) -binary '$(abspath $(BINARY))'

.PHONY: test-chaos-short
test-chaos-short: setup ## one seed of random faults on one node
	@$(TEST) -timeout 20m ./test/chaos -skip 'PostgresHASurvives|FloatingIPHasOneHolder'

.PHONY: test-chaos
test-chaos: setup ## fixed chaos runs: one node, a floating IP and Patroni (needs root)
	@scripts/setup --pgbench
	@$(TEST) -timeout 20m ./test/chaos

.PHONY: chaos
chaos: SEEDS = 1
chaos: ROUNDS = 2
chaos: setup-data ## real clusters under random operations and faults (needs root; 1 to 2 minutes per run, 10 for postgres-ha and etcd; SEED, SEEDS, NODES, DURATION, BINARY, UPGRADE_FROM, SCENARIO, JOBS, ROUNDS, FAULT_FREE)
	@$(if $(filter cluster floating-ip builds etcd,$(SCENARIO)),:,scripts/setup $(if $(filter postgres-ha,$(SCENARIO)),--pgbench,--databases))
	@$(if $(filter etcd,$(or $(SCENARIO),etcd)),scripts/setup --clustered)
	go run ./test/chaos -seeds $(SEEDS) $(if $(SEED),-seed $(SEED)) $(if $(NODES),-nodes $(NODES)) $(if $(DURATION),-duration $(DURATION)) \
		$(if $(BINARY),-binary '$(BINARY)') $(if $(UPGRADE_FROM),-upgrade-from '$(UPGRADE_FROM)') \
		$(if $(SCENARIO),-scenario $(SCENARIO)) $(if $(JOBS),-jobs $(JOBS)) $(if $(ROUNDS),-rounds $(ROUNDS)) $(if $(FAULT_FREE),-fault-free)

.PHONY: test-clustered
test-clustered: setup ## etcd, MongoDB, Galera and RabbitMQ through updates, scaling, drains, reboots and an upgrade (needs root; 10 to 20 minutes each on a busy machine; APP=etcd, NODES=3 or 5, JOBS=2, BINARY)
	@scripts/setup --clustered
	@$(if $(filter mongodb,$(or $(APP),mongodb)),scripts/databases mongodb5)
	go test -tags clustered -count=1 -vet=off -v -timeout 0 -parallel $(or $(JOBS),2) ./test/chaos -run 'ClusteredApplications/$(APP)-$(NODES)' -binary '$(abspath $(BINARY))'

.PHONY: soak
soak: setup ## long loops of everything that can fail by chance (needs root; under 2 hours; SOAK_ONLY=PART runs one part of scripts/soak)
	@scripts/soak

##@ Benchmarks

.PHONY: bench
bench: setup ## deployment benchmarks, paired with containerd driven directly (needs root; ROUNDS=5)
	scripts/server-mounts go run ./test/bench/deploy -rounds $(ROUNDS)
	go test -run '^$$' -bench . -benchmem ./manager/... ./reconciler ./internal/wire ./gitsync/... ./policy

.PHONY: bench-rest
bench-rest: setup ## idle cost of 300 stacks, paired with plain containers (needs root; about 10 minutes)
	go run ./test/bench/deploy -only rest

.PHONY: bench-start
bench-start: ## CPU time of a CLI command, paired with an empty Go program
	go test -run '^$$' -bench Start -benchtime 100x ./cmd/gitswarm

.PHONY: bench-comment
bench-comment: ## time from a webhook to the pull request comment, and CPU time of a plan, with 1,000 stacks (a few minutes)
	go test -count=1 -timeout 30m -run 'ACommentFollowsTheWebhook|ABranchPlanRendersOnly' -v ./manager -stacks 1000

.PHONY: bench-build
bench-build: setup ## from a code change to healthy replicas, paired with Docker, then bench-images (needs root; installs docker.io)
	@scripts/setup --peers
	go run ./test/bench/peers -only build -rounds $(PEER_ROUNDS) -engine '$(ENGINE)'
	@$(MAKE) bench-images

.PHONY: bench-up
bench-up: setup ## gitswarm up, paired with docker compose up --wait (needs root; installs docker.io)
	@scripts/setup --docker
	go run ./test/bench/up -compose "$$(scripts/docker-compose)"

.PHONY: bench-reload
bench-reload: setup ## from a saved change to its response in Django, Laravel and Node projects, up paired with Docker Compose (needs root; installs docker.io; RELOAD_ROUNDS=40)
	@scripts/setup --docker
	go run ./test/bench/reload -compose "$$(scripts/docker-compose)" -rounds $(or $(RELOAD_ROUNDS),40)

.PHONY: bench-peers
bench-peers: setup ## a five-node cluster, paired with Debian 13's Docker Swarm (needs root; installs docker.io; ENGINE=DIR for another engine, BASELINE=binary for another gitswarm instead)
	@scripts/setup --peers
	engine=$(if $(ENGINE)$(BASELINE),'$(ENGINE)',$$(scripts/docker-peer)) && \
		go run ./test/bench/peers -rounds $(PEER_ROUNDS) -engine "$$engine" -baseline '$(abspath $(BASELINE))'

.PHONY: bench-stacks
bench-stacks: setup ## 500 one-container stacks on three nodes, paired with one stack of 500 replicas (needs root; STACKS=500)
	go run ./test/bench/peers -only stacks -rounds $(PEER_ROUNDS) -stacks $(or $(STACKS),500)

.PHONY: bench-network
bench-network: setup ## overlay network and published ports, paired with direct connections and HAProxy (needs root; installs haproxy and docker.io; under 6 minutes; NETWORK_ROUNDS=15)
	-@scripts/setup --peers
	go test -timeout 30m -run '^$$' -bench DataPlane -benchtime 1x ./nodeagent/network -rounds $(NETWORK_ROUNDS)

.PHONY: bench-router
bench-router: ## the reverse proxy with HTTP/1.1, HTTP/2 and gRPC, paired with Traefik, Caddy and nginx (needs root; under 7 minutes; ROUTER_ROUNDS=9, ONLY=gRPC, PEERS=traefik,caddy)
	@scripts/setup --nginx
	@scripts/conda-tools traefik=traefik=3.7.1 caddy=caddy=2.11.2
	go run ./test/bench/router -rounds $(ROUTER_ROUNDS) -only '$(ONLY)' $(if $(PEERS),-beside '$(PEERS)')

# scripts/traefik falls back to this without micromamba.
bin/peers/traefik: test/bench/router/traefik/go.mod
	go -C $(<D) build -o $(CURDIR)/$@ github.com/traefik/traefik/v3/cmd/traefik

.PHONY: bench-data
bench-data: setup-data ## backups paired with tar, zstd and age, standby syncs paired with rsync, pauses and moves (needs root and 40 GB of disk; DATA_MB=1024; ONLY=commit,recover,idle for continuous backups)
	@$(if $(findstring recover,$(ONLY)),scripts/setup --databases)
	go run ./test/bench/data -size $(DATA_MB) -rounds $(DATA_ROUNDS) $(if $(ONLY),-only $(ONLY))

.PHONY: bench-kv
bench-kv: setup ## the key-value store, paired with a three-node etcd (needs root)
	go run ./test/bench/kv -rounds $(ROUNDS)

.PHONY: bench-build-isolation
bench-build-isolation: setup ## a service's p99 next to builds that exhaust memory, disk or CPU, or hang, paired with a bare loop (needs root; about 20 minutes)
	go run ./test/bench/buildload

.PHONY: bench-images
bench-images: setup ## a 500 MB image to five nodes, and idle memory, paired with a build that pulls directly (needs root and 25 GB of disk; BASELINE=binary)
	go run ./test/bench/images -baseline "$(or $(abspath $(BASELINE)),$$(scripts/release-build e94362de)/gitswarm)"

.PHONY: bench-mounts
bench-mounts: setup ## directories of up to 100,000 files and 1 GB to three nodes, and a change of one file (needs root and 10 GB of disk; TREES=FILESxBYTES,…)
	go run ./test/bench/mounts $(if $(TREES),-trees $(TREES))

.PHONY: bench-git
bench-git: setup ## bytes fetched and stored for a large repository, paired with git, and commands among 10 and 1,000 stacks (needs root; REPO_MB=200)
	go run ./test/bench/git -size $(or $(REPO_MB),200)

.PHONY: bench-logs
bench-logs: setup ## a search of logs on three nodes, paired with zstdgrep, and a service that logs 10 MB/s (needs root and zstdgrep; LOGS_MB=1000)
	go run ./test/bench/logs -size $(or $(LOGS_MB),1000) -rounds $(ROUNDS)

.PHONY: bench-crowd
bench-crowd: setup ## three managers with CROWD simulated agents (default 5000), and one change among 100 and 10,000 services (needs root)
	go run ./test/bench/crowd -agents $(CROWD) -many 1000 -steady 60s
	go run ./test/bench/crowd -agents 1000 -few 100 -many 10000 -rounds 2
