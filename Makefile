# make run    installs missing packages, builds the kv sample and starts three node processes on loopback
# make demo   like make run, but puts the nodes under load, fails one, and reports what the clients have noticed
# make test   installs missing packages, builds and runs the tests
# make check  like make test, but runs only the quick tests
# make help   lists all targets

BUILD ?= build
JOBS ?= $(shell nproc)
PATTERN ?= leader-follower
PATTERNS = leader-follower leader-leader leaderless active-active active-passive
CLUSTER ?= $(if $(filter leader-follower,$(PATTERN)),apps/demo/demo.toml,apps/demo/$(PATTERN).toml)
PREFIX ?= /usr/local
# With ON, `make build` and `make test` treat warnings as errors.
WERROR ?= ON
PROGRAMS = kv auction orders chat counter embedded tags throttle workers guard balance lab

# Package names of Debian 12, Debian 13 and contemporary Ubuntu releases. RUN_PACKAGES suffices to build the programs. PACKAGES
# adds the dependencies of the tests and the development tools.
RUN_PACKAGES = g++ cmake ninja-build pkg-config ccache libcaf-dev capnproto libcapnp-dev libxxhash-dev libtomlplusplus-dev \
  libboost-dev libcli11-dev nlohmann-json3-dev libfmt-dev prometheus-cpp-dev librocksdb-dev \
  libnl-route-3-dev libmimalloc-dev libldns-dev libssl-dev libcurl4-openssl-dev libcpp-httplib-dev libjs-chart.js redis-tools
PACKAGES = $(RUN_PACKAGES) libgtest-dev libgmock-dev librapidcheck-dev libhiredis-dev bind9-dnsutils redis-server \
  curl openssl procps iproute2 iputils-ping nftables libcap2-bin clang libclang-rt-dev clang-tidy clang-format lld doxygen \
  python3 python3-jsonschema chromium chromium-driver nginx-light strace unbound
# Debian 12 ships promtool in the package of the Prometheus server. Later releases have a separate package.
PACKAGES += $(shell apt-cache show promtool >/dev/null 2>&1 && echo promtool || echo prometheus)

FUZZ_SECONDS ?= 600
SWARM_SECONDS ?= 600
SOURCES = git ls-files '*.cpp' '*.hpp'

# These errors come before a build of several minutes.
ifneq ($(filter run demo,$(MAKECMDGOALS)),)
ifneq ($(words $(PATTERN)) $(filter-out $(PATTERNS),$(PATTERN)),1 )
$(error PATTERN must be one of: $(PATTERNS))
endif
ifeq ($(filter run,$(MAKECMDGOALS)) $(PATTERN),run active-passive)
$(error active-passive needs a host for each node; use make demo PATTERN=active-passive)
endif
endif

.PHONY: help deps configured build run demo install package check-deploy check-upgrade $(PROGRAMS) check test soak swarm docs sanitize fuzz mutants benchmarks bench format tidy clean

help:
	@echo "make run       build the kv sample and start three nodes on this machine, with PATTERN=$(PATTERN)"
	@echo "make demo      show a failover under load, with PATTERN= one of $(PATTERNS)"
	@echo "make check     build and run the quick tests: unit tests and simulations"
	@echo "make test      build and run the tests"
	@echo "make soak      like make test, but with ten times the seeds in long sweeps, and with all variants of slow tests"
	@echo "make swarm     simulate random clusters, work, faults and commands for SWARM_SECONDS=$(SWARM_SECONDS), or replay SEED=n"
	@echo "make docs      build the API reference into $(BUILD)/reference"
	@echo "make NAME      build one program: $(PROGRAMS)"
	@echo "make install   install libraries, headers, schemas and lab into PREFIX=$(PREFIX)"
	@echo "make package   build the Debian packages into $(BUILD)/packages"
	@echo "make check-deploy  check the packages, the systemd unit, the Dockerfile and the Helm chart (needs root)"
	@echo "make check-upgrade  upgrade a cluster from the last frozen formats, or FROM=commit, under load and back"
	@echo "make sanitize  run the tests and fuzzers under AddressSanitizer and UBSan, then the tests under ThreadSanitizer"
	@echo "make fuzz      run each fuzzer for FUZZ_SECONDS=$(FUZZ_SECONDS) seconds under AddressSanitizer and UBSan"
	@echo "make mutants   run mutation tests: enable one deliberate bug at a time and check that a test fails"
	@echo "make bench     measure the tables and the plot of docs/reference/performance.md, in about 20 minutes"
	@echo "make benchmarks  build all programs of tests/bench into $(BUILD)/bench"
	@echo "make format    run clang-format on all source files"
	@echo "make tidy      run clang-tidy on all source files, and check that each header compiles alone"
	@echo "make deps      install missing Debian packages"
	@echo "make build     build everything into $(BUILD)/"
	@echo "make clean     remove $(BUILD)/ and the build directories of the other targets"

deps:
	@cmake/install-packages.sh $(PACKAGES)

# Configures the build. The first argument (ON or OFF) enables the tests. With OFF, the test dependencies may be missing.
# The second argument (ON or OFF) makes warnings errors.
configure = mkdir -p $(BUILD) && { cmake -S . -B $(BUILD) -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo \
  -DUNDERSTUDY_TESTS=$(1) -DUNDERSTUDY_WERROR=$(2) -DUNDERSTUDY_BENCHMARKS=OFF \
  >$(BUILD)/configure.log 2>&1 || { cat $(BUILD)/configure.log; exit 1; }; }

configured: deps
	@grep -qs UNDERSTUDY_TESTS:BOOL=ON $(BUILD)/CMakeCache.txt && \
	  grep -qs UNDERSTUDY_WERROR:BOOL=$(WERROR) $(BUILD)/CMakeCache.txt || { $(call configure,ON,$(WERROR)); }

build: configured
	@[ -e $(BUILD)/bin/lab ] || echo "building everything: 15 to 35 minutes on two cores the first time"
	@cmake --build $(BUILD) -j $(JOBS)

# Builds one program and its libraries. Does not require the test dependencies.
$(PROGRAMS):
	@cmake/install-packages.sh $(RUN_PACKAGES)
	@[ -e $(BUILD)/build.ninja ] || { $(call configure,OFF,OFF); }
	@[ -e $(BUILD)/bin/$@ ] || echo "building $@: 5 to 11 minutes on two cores if it is the first program"
	@cmake --build $(BUILD) -j $(JOBS) --target $@

run: kv
	@exec $(BUILD)/bin/kv cluster --config $(CLUSTER)

demo: kv
	@cmake/install-packages.sh python3 $(if $(filter active-passive,$(PATTERN)),iproute2)
	@exec apps/demo/demo.py --kv $(BUILD)/bin/kv $(PATTERN)

install: lab
	@cmake --build $(BUILD) -j $(JOBS) --target package_libraries
	@cmake --install $(BUILD) --prefix $(PREFIX)

package:
	@cmake/install-packages.sh $(RUN_PACKAGES) dpkg-dev file
	@[ -e $(BUILD)/build.ninja ] || { $(call configure,OFF,OFF); }
	@cmake --build $(BUILD) -j $(JOBS) --target kv guard balance lab package_libraries
	@rm -rf $(BUILD)/packages
	@umask 022 && cpack --config $(BUILD)/CPackConfig.cmake
	@rm -rf $(BUILD)/packages/_CPack_Packages

check-deploy: package
	@cmake --build $(BUILD) -j $(JOBS) --target orders
	@cmake/install-packages.sh bubblewrap buildah curl debootstrap iproute2 openssl python3 systemd-container
	@tests/system/deploy/check.py $(BUILD)

# Needs the history of the repository, which a shallow clone lacks.
FROM = $(shell git log -1 --format=%H --diff-filter=A -- 'tests/data/formats/*/cluster.tar.xz')
check-upgrade: configured
	@[ "$$(git rev-parse --is-shallow-repository)" = false ] || { echo "make check-upgrade needs a full git clone"; exit 1; }
	@[ -e $(BUILD)-frozen ] || git clone -q --shared . $(BUILD)-frozen
	@commit=$$(git rev-parse --verify '$(FROM)^{commit}') && git -C $(BUILD)-frozen checkout -q --detach $$commit
	@$(MAKE) -s -C $(BUILD)-frozen configured BUILD=build WERROR=OFF
	@for each in $(BUILD) $(BUILD)-frozen/build; do cmake --build $$each -j $(JOBS) --target archive || exit 1; done
	@tests/system/formats/upgrade_test.py $(BUILD)-frozen/build/tests/archive $(BUILD)/tests/archive

# Tests of real processes mostly wait, so ctest runs two more tests than there are cores. The timeouts only catch hangs.
# They are set here, because the same test takes ten times as long in the soak.
run_tests = ctest --test-dir $(BUILD) --output-on-failure -j $$(($(JOBS) + 2))

check: build
	@$(run_tests) --timeout 900 -L '^(unit|sim)$$'

test: build
	@$(run_tests) --timeout 900

# tests/support/soak.hpp explains the variable.
soak: build
	@UNDERSTUDY_SOAK=1 $(run_tests) --timeout 3600

# docs/internals/testing.md explains the sweep. Each core runs seeds of its own. With SEED, runs only that seed.
swarm: configured
	@cmake --build $(BUILD) -j $(JOBS) --target swarm_test active_passive_test
ifdef SEED
	@UNDERSTUDY_SEED=$(SEED) UNDERSTUDY_ONLY=$(ONLY) $(BUILD)/tests/swarm_test --gtest_brief=1 --gtest_filter='Swarm.*'
else
	@UNDERSTUDY_SWARM_SECONDS=$$(($(SWARM_SECONDS) / 10)) $(BUILD)/tests/active_passive_test --gtest_brief=1 --gtest_filter='GuardSweep.*'
	@seq $(JOBS) | UNDERSTUDY_SWARM_SECONDS=$(SWARM_SECONDS) xargs -P $(JOBS) -I{} $(BUILD)/tests/swarm_test --gtest_brief=1 --gtest_filter='Swarm.*'
endif

# Fails if a public name has no docstring. Does not compile anything.
docs:
	@cmake/install-packages.sh cmake doxygen
	@cmake -DOUTPUT=$(BUILD)/reference -P cmake/BuildReference.cmake

# The sanitizer builds use clang, which compiles instrumented code in two thirds of GCC's time.
configure_sanitized = cmake -S . -B $(BUILD)-$(1) -G Ninja -DCMAKE_CXX_COMPILER=clang++ -DCMAKE_BUILD_TYPE=RelWithDebInfo

# The ThreadSanitizer run skips simulations, which are single-threaded. The run also skips cluster tests, because matching
# the suppressions in tests/tsan.supp stalls an event loop for seconds. A simulation must have the same trace with and without
# AddressSanitizer, whose allocator returns other addresses.
sanitize: build
	@$(call configure_sanitized,asan) -DUNDERSTUDY_SANITIZE=address,undefined -DUNDERSTUDY_FUZZERS=ON
	@cmake --build $(BUILD)-asan -j $(JOBS)
	@ctest --test-dir $(BUILD)-asan --output-on-failure --timeout 3600 -LE net
	@tests/system/determinism/compare_hashes.sh $(BUILD)/tests/cluster_hashes $(BUILD)-asan/tests/cluster_hashes 20
	@$(call configure_sanitized,tsan) -DUNDERSTUDY_SANITIZE=thread
	@cmake --build $(BUILD)-tsan -j $(JOBS)
	@ctest --test-dir $(BUILD)-tsan --output-on-failure --timeout 3600 -LE 'net|cluster|sim'
	@ctest --test-dir $(BUILD)-tsan --output-on-failure --timeout 3600 -R '^http_threads$$'

# Only the fuzzers are built with the sanitizers. The programs that write the seeds link the ordinary libraries.
fuzz: deps
	@cmake/install-packages.sh clang libclang-rt-dev
	@cmake -S . -B $(BUILD)-fuzz -G Ninja -DUNDERSTUDY_FUZZERS=ON -DFUZZ_SECONDS=$(FUZZ_SECONDS) >/dev/null
	@cmake --build $(BUILD)-fuzz -j $(JOBS) --target fuzzers
	@ctest --test-dir $(BUILD)-fuzz --output-on-failure -j $(JOBS) -R '_fuzz$$'

mutants: deps
	@cmake -S . -B $(BUILD)-mutants -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_MUTANTS=ON >/dev/null
	@cmake --build $(BUILD)-mutants -j $(JOBS) --target $$(tests/mutants/run.sh --programs)
	@tests/mutants/run.sh $(BUILD)-mutants

benchmarks: configured
	@cmake/install-packages.sh wrk python3-matplotlib etcd-server erlang-base libgrpc++-dev libprotobuf-dev protobuf-compiler-grpc
	@cmake -S . -B $(BUILD) -DUNDERSTUDY_BENCHMARKS=ON >/dev/null
	@cmake --build $(BUILD) -j $(JOBS)

# RESTATE is the directory of `npm install @restatedev/restate-server @restatedev/restate-sdk`. Without it, Restate is left out.
bench: benchmarks
	@tests/bench/report.py $(BUILD) $(if $(RESTATE),--restate $(RESTATE))

format: deps
	@$(SOURCES) | xargs clang-format -i

# clang-tidy needs one compile command per file, with clang's flags. etcd_load.cpp is skipped because it requires gRPC,
# and the starter and the package test because they compile only against an installation. A source file includes its own
# header first. The last command parses each other header of the product alone, with an arbitrary check, because
# clang-tidy refuses to run without one.
tidy: deps
	@cmake -S . -B $(BUILD)-tidy -G Ninja -DCMAKE_CXX_COMPILER=clang++ -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_GROUPS=OFF >/dev/null
	@ninja -C $(BUILD)-tidy -t targets all | grep -oE '^[a-zA-Z0-9_/.-]+\.capnp\.h' | grep -v '^/' | sort -u | xargs ninja -C $(BUILD)-tidy
	@git ls-files '*.cpp' ':!tests/bench/kv/etcd_load.cpp' ':!apps/samples/starter' ':!tests/system/package' | xargs -P $(JOBS) -n 4 clang-tidy -p $(BUILD)-tidy --quiet
	@git ls-files '*.hpp' ':!apps/samples/starter' ':!tests' | while read -r header; do [ -e $${header%.hpp}.cpp ] || echo $$header; done | \
	  xargs -P $(JOBS) -n 4 clang-tidy -p $(BUILD)-tidy --quiet --checks='-*,bugprone-suspicious-semicolon'

clean:
	@rm -rf $(BUILD) $(BUILD)-asan $(BUILD)-tsan $(BUILD)-fuzz $(BUILD)-mutants $(BUILD)-tidy $(BUILD)-frozen
