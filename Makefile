# Everything a person types. `make` lists the targets.

CARGO ?= cargo
RELEASE_BINARY := target/release/ottla
# The binary that is packaged and tested as a release. RELEASE=0 takes the one that `make test` has built.
PACKAGED_BINARY := $(if $(filter 0,$(RELEASE)),target/debug/ottla,$(RELEASE_BINARY))
PACKAGED_BUILD := $(if $(filter 0,$(RELEASE)),,build)
# The same for the C library, on which the packages of other languages are built.
TESTED_LIBRARY = $(shell ls -t target/debug/build/ottla-c/*/out/libottla_c.so | head -n 1)
PACKAGED_LIBRARY = $(if $(filter 0,$(RELEASE)),$(TESTED_LIBRARY),target/release/libottla_c.so)
PACKAGED_LIBRARY_BUILD := $(if $(filter 0,$(RELEASE)),,library)
# Cargo compiles a dependency again for each set of features. With --workspace, the server and all tests have the same set.
# OPTIMISED=1 gives a target the build of `make test`, which is quicker to run and slower to compile.
WORKSPACE = --locked --workspace $(if $(filter 1,$(OPTIMISED)),--config .cargo/optimised.toml)
BUILD = $(CARGO) build $(WORKSPACE)
TEST = $(CARGO) test $(WORKSPACE)
TIMED_TEST = $(TEST) --no-fail-fast --config 'target."cfg(unix)".runner="tests/tools/runner.sh"'
# `--all-targets` and `--tests` leave these out.
SUITES := --test suites --test architecture
SIMULATIONS := --test simulations
SIMULATE = nice -n $(SIM_NICENESS) $(TIMED_TEST) $(SIMULATIONS) --
CORES := $(shell getconf _NPROCESSORS_ONLN)
# Prefixes of commands: the first times one as a phase, the second ends a run with its times and failures.
PHASE = tests/tools/phase.sh $@
REPORT := tests/tools/report.sh
MAKEFLAGS += --no-print-directory
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage),)
# Huge pages for the compiler's allocator. Ottla's own reads another variable.
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif

.DEFAULT_GOAL := help
.PHONY: help run dev build dist check unit test test-phases test-release release-phases client-phases deploy-phases release-suites test-long long-phases \
	programs test-programs librdkafka tools test-tools release-tools simulations sim-tests sim-hours sim soak wide fuzz e2e suites faults torture endurance fix verify \
	verify-library rustdoc deny bench scale test-deploy deploy-suites test-install test-portability test-kubernetes test-flink library test-bindings

test test-release test-long simulations sim soak wide faults torture endurance: export OPTIMISED ?= 1
# These describe the binary that users get.
test-long faults torture endurance bench: export OTTLA_BIN ?= $(CURDIR)/$(RELEASE_BINARY)
release-suites deploy-suites: export OTTLA_BIN ?= $(CURDIR)/$(PACKAGED_BINARY)

help: ## Lists the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## (.*)/  make \1\t\2/' | expand -t 24

# The default address of an HTTP listener. Unlike one from the environment, it may be in use.
http_default = $(if $(OTTLA__$(1)__LISTEN),,OTTLA__$(1)__LISTEN=127.0.0.1:$(2) OTTLA__$(1)__OPTIONAL=true)

run: dev ## Runs a development build: Kafka on 127.0.0.1:9092, the schema registry on 8081, REST on 8082, the Iceberg catalog on 8181, data in ./ottla-data
	@$(call http_default,REGISTRY,8081) $(call http_default,REST,8082) $(call http_default,ICEBERG,8181) target/debug/ottla server

dev: ## Builds the development binary, target/debug/ottla
	$(BUILD) --bin ottla

build: ## Builds the release binary, target/release/ottla
	$(PHASE) $(CARGO) build --release --locked -p ottla

library: ## Builds the release of the C library, target/release/libottla_c.so, for glibc 2.28 or later
	CARGO=$(CARGO) $(PHASE) deploy/package/library.sh

dist: $(PACKAGED_BUILD) ## Writes the packages, the image and the chart to dist/, and those for other languages to dist/libraries/ (LIBRARIES=0: not those)
	deploy/package/dist.py $(PACKAGED_BINARY) dist
ifneq ($(LIBRARIES),0)
	$(if $(PACKAGED_LIBRARY_BUILD),$(MAKE) library)
	deploy/package/libraries.py $(PACKAGED_LIBRARY) dist/libraries
endif

test: ## Runs the unit tests, the simulations and the end-to-end suites; installs their tools into .tools/
	@$(REPORT) $(MAKE) test-phases

# Several things at a time, as installations and end-to-end tests often wait. Simulations have no deadline, and take the idle time.
# So the suites need not fill the cores alone, and fewer of their servers idle at a time.
test-phases: export OTTLA_TEST_SLOTS ?= $(shell echo $$((3 * $(CORES))))
test-phases:
	$(MAKE) --jobs=2 test-tools test-programs
	$(MAKE) --jobs=4 --keep-going suites unit sim-tests sim-hours DEFECTS=0 SIM_NICENESS=19

test-release: ## Tests the release binary: packages, Kubernetes, an upgrade from the last release, each client library (RELEASE=0: with the binary of `make test`)
	@$(REPORT) $(MAKE) release-phases

# The suites are first: they need Cargo's lock, which `make verify` takes later when it runs beside them.
release-phases:
	$(MAKE) --jobs=2 release-tools $(PACKAGED_BUILD)
	$(MAKE) --jobs=2 --keep-going client-phases deploy-phases

# The tests of each line run in turn: those of the second both write dist/.
client-phases:
	$(MAKE) --jobs=1 --keep-going release-suites test-bindings

deploy-phases:
	$(MAKE) --jobs=1 --keep-going deploy-suites test-kubernetes

release-suites:
	$(PHASE) $(TEST) --test suites -- --ignored cluster::upgrade clients::smoke

test-long: ## Runs the checks outside CI: all suites at full length against the release binary, ten simulated hours, `verify-library`, `rustdoc`, `deny`, `test-install`, `test-portability`
	@$(REPORT) $(MAKE) long-phases

long-phases: build tools release-tools
	tests/tools/install.sh flink spark beam duckdb nessie
	OTTLA_LONG=1 $(MAKE) --keep-going suites simulations verify-library rustdoc deny ONLY=--include-ignored HOURS=10
	$(PHASE) $(TEST) --lib -- --ignored
	$(MAKE) --keep-going test-install test-portability

test-install: ## Installs the last commit with `cargo install --locked --git`, and serves a record with that binary
	$(PHASE) tests/deploy/cargo_install.sh

test-portability: ## Type-checks the server and the C library for macOS, and runs them for Linux on Arm under qemu (PARTS=macos or arm for one)
	$(PHASE) tests/portability/run.sh $(PARTS)

check: ## Runs the unit tests of all crates (ONLY=name for some)
	@$(REPORT) $(MAKE) unit

# Two tests per core: those of a controller mostly wait.
unit: librdkafka
	$(PHASE) $(TIMED_TEST) --tests -- --test-threads=$$((2 * $(CORES))) $(ONLY)

test-deploy: $(PACKAGED_BUILD) ## Tests the packages, and the chart without a cluster
	$(MAKE) deploy-suites

deploy-suites:
	$(PHASE) tests/deploy/run.sh

test-bindings: $(PACKAGED_LIBRARY_BUILD) ## Tests the packages for Python, Java, Node.js, Ruby and C, and the Go example (ONLY="python c" for some)
	$(PHASE) tests/bindings/run.sh $(PACKAGED_LIBRARY) $(ONLY)

test-kubernetes: export LIBRARIES = 0
test-kubernetes: $(PACKAGED_BUILD) ## Tests the chart on a real Kubernetes; needs root (STEPS="scale drain" for some steps, KEEP=1)
	$(PHASE) tests/kubernetes/run.sh $(STEPS)

test-flink: dev librdkafka ## Tests Flink's exactly-once sink and its Avro serializer
	tests/tools/install.sh flink python
	$(MAKE) suites ONLY="--ignored flink"

programs: build
	$(MAKE) test-programs

# The development binary is among them.
test-programs: librdkafka
	$(PHASE) sh -c '$(TEST) --no-run --tests && $(TEST) --no-run $(SUITES) $(SIMULATIONS)'

# Before any build of tests/ or benches/, which would otherwise compile it.
librdkafka:
	@tests/tools/install.sh librdkafka

tools: ## Installs the tools of all suites and benchmarks into .tools/
	$(PHASE) tests/tools/install.sh

test-tools: librdkafka
	$(PHASE) tests/tools/install.sh --test

release-tools: librdkafka
	$(PHASE) tests/tools/install.sh --release

HOURS := 1
DEFECTS := 1
SIM_NICENESS := 0
simulations: sim-tests sim-hours ## Runs the tests of crates/testing/sim, with an hour of clusters from the same seeds every time (HOURS=n; DEFECTS=0 plants no defects in clusters)

sim-tests: librdkafka
	OTTLA_SIM_DEFECTS=$(DEFECTS) $(PHASE) $(SIMULATE) --skip for_long $(if $(filter 0,$(DEFECTS)),--skip clusters::planted)

sim-hours: librdkafka
	OTTLA_SIM_FOR=$(HOURS) OTTLA_SIM_SEED=1 $(PHASE) $(SIMULATE) for_long --nocapture

sim: librdkafka
ifdef FOR
sim: ## Simulates clusters on all cores: FOR=300 hours of them, or FOR=10m of time (SEED=n); without FOR, 100,000 schedules of the commit protocol, 60 whole nodes, 30 clusters, 300 buckets that change hands (SEEDS=n NODES=n CLUSTERS=n TAKEOVERS=n) and new cases of the property tests
	OTTLA_SIM_FOR=$(FOR) $(if $(SEED),OTTLA_SIM_SEED=$(SEED)) $(SIMULATE) for_long --nocapture
else
sim:
	OTTLA_SIM_SEEDS=$(or $(SEEDS),100000) OTTLA_SIM_NODES=$(or $(NODES),60) \
		OTTLA_SIM_CLUSTERS=$(or $(CLUSTERS),30) OTTLA_SIM_TAKEOVERS=$(or $(TAKEOVERS),300) $(SIMULATE) --nocapture
	$(MAKE) check PROPTEST_RNG_SEED=$(or $(SEED),$(shell date +%s))
endif

soak: HOURS := 1000
soak: librdkafka ## Simulates one cluster for 1,000 hours, in which nothing may grow (HOURS=n SEED=n)
	OTTLA_SOAK_HOURS=$(HOURS) $(if $(SEED),OTTLA_SIM_SEED=$(SEED)) $(SIMULATE) --ignored soak:: --nocapture

wide: librdkafka ## Simulates 100 brokers in each of three zones, a zone that restarts at once, and 500 MB/s through the journals (SEED=n)
	$(if $(SEED),OTTLA_SIM_SEED=$(SEED)) $(SIMULATE) --ignored wide:: three_journals --nocapture

fuzz: ## Gives damaged bytes to everything that reads bytes from outside (FOR=10m SEED=n TARGET=name)
	$(BUILD) --bin ottla-fuzz
	target/debug/ottla-fuzz --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(TARGET),--target $(TARGET))

e2e: dev test-tools ## Runs the end-to-end suites of `make test` (ONLY=kill:: for some; ONLY="--ignored NAME" for a long one, after `make tools`)
	@$(REPORT) $(MAKE) suites

# The threads only supervise: tests/src/isolation.rs limits the tests that run at a time.
suites:
	$(PHASE) $(TEST) $(SUITES) --no-fail-fast -- --test-threads=$$((6 * $(CORES))) $(ONLY)

faults: build tools ## Runs the fault and the cluster suite with outages as long as docs/failures.md says (20 minutes)
	OTTLA_LONG=1 $(TEST) --test suites -- faults:: cluster:: --include-ignored --skip cluster::upgrade --test-threads=2 --nocapture

torture: build tools ## Kills, freezes and restarts a server on a failing store, or a cluster that is cut apart, too (FOR=10m SEED=n CLUSTER=1 SECURED=1)
	$(BUILD) --bin torture --bin client-rdkafka
	target/debug/torture --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(CLUSTER),--cluster) $(if $(SECURED),--secured)

endurance: build tools ## Tortures one secured cluster with a load on every feature; its resources must stay flat (FOR=2h SEED=n)
	$(BUILD) --bin torture --bin client-rdkafka --example word_counts
	target/debug/torture --endurance --for $(or $(FOR),2h) $(if $(SEED),--seed $(SEED))

fix: librdkafka ## Formats and applies the fixes that the lints offer
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

verify: librdkafka ## Checks format, lints and types; changes no source
	$(CARGO) fmt --all -- --check
	tests/lint/run.sh
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(CARGO) clippy --locked --workspace $(SUITES) $(SIMULATIONS) -- -D warnings

# Its features differ, so Cargo checks most crates a second time.
verify-library: ## Lints the crate without its default features
	$(PHASE) $(CARGO) clippy --locked -p ottla --no-default-features -- -D warnings

# `--examples` gives rustdoc the features of clippy, and so the same builds of the dependencies.
rustdoc: librdkafka ## Writes the documentation of the source to target/doc, and checks its links
	RUSTDOCFLAGS="-D warnings" $(PHASE) $(CARGO) doc --locked --workspace --no-deps --lib --examples \
		--bin torture --bin client-rdkafka --bin ottla-scale

deny: ## Checks all dependencies with cargo-deny (cargo install cargo-deny --locked)
	$(PHASE) $(CARGO) deny --locked check

bench: export OPTIMISED = 1
bench: build tools ## Measures Ottla beside Apache Kafka on this machine (CLUSTER=1 for three zones, CASES="throughput start" for some cases)
ifneq ($(filter embedded,$(CASES)),)
	$(MAKE) library
	tests/tools/install.sh spring
endif
ifneq ($(filter iceberg,$(CASES)),)
	tests/tools/install.sh iceberg-sink
endif
	$(BUILD) --config .cargo/bench.toml --bin ottla-benches --example apply_speed
	target/debug/ottla-benches $(or $(CASES),$(if $(CLUSTER),life offered single-records))

scale: build librdkafka ## Measures one node with many partitions, connections, a backlog (CLUSTER=1 for a cluster, CASES="a b" for some, CASES=flat FOR=10m for what must not grow)
	$(CARGO) build --release --locked -p ottla-benches -p ottla-control-plane --bin ottla-scale --example retention_speed \
		--example state_growth
	$(if $(FOR),OTTLA_SCALE_FOR=$(FOR)) $(CARGO) run --release --locked -p ottla-benches --bin ottla-scale -- $(or $(CASES),$(if $(CLUSTER),cluster brokers scan))
