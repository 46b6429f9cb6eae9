# make run          installs missing packages, builds kv and starts three node processes on loopback
# make demo         like make run, but puts the nodes under load, fails one, and reports what the clients have noticed
# make test         installs missing packages, builds and runs the tests that need neither root nor a browser
# make test-system  runs the other tests
# make help         lists all targets

# Quick is -O1, and Release is -O2. Each has a directory of its own, so that neither discards the objects of the other.
BUILD_TYPE = Quick
BUILD ?= build
RELEASE_BUILD = $(BUILD)-release
OUT = $(if $(filter Release,$(BUILD_TYPE)),$(RELEASE_BUILD),$(BUILD))
# The build runs fewer compilers than this if the machine lacks the memory (cmake/UnderstudyJobs.cmake).
JOBS ?= $(shell nproc)
PATTERN ?= leader-follower
PATTERNS = leader-follower leader-leader leaderless active-active active-passive
CLUSTER ?= apps/demo/$(PATTERN:leader-follower=demo).toml
PREFIX ?= /usr/local
# With ON, `make build` and `make test` treat warnings as errors.
WERROR ?= ON
PROGRAMS = kv auction orders chat counter embedded serials tags throttle workers guard balance lab

# Package names of Debian 12 and 13. Each target installs only what it needs.
RUN_PACKAGES = g++ cmake ninja-build pkg-config ccache libcaf-dev capnproto libcapnp-dev libxxhash-dev libtomlplusplus-dev \
  libboost-dev libcli11-dev nlohmann-json3-dev libsimdjson-dev libfmt-dev prometheus-cpp-dev librocksdb-dev \
  libnl-route-3-dev libmimalloc-dev libssl-dev libcurl4-openssl-dev libjs-chart.js redis-tools
BALANCE_PACKAGES = libldns-dev
CHAT_PACKAGES = libjwt-dev
EMBEDDED_PACKAGES = libcpp-httplib-dev
TEST_PACKAGES = $(RUN_PACKAGES) $(BALANCE_PACKAGES) $(CHAT_PACKAGES) $(EMBEDDED_PACKAGES) \
  libgtest-dev libgmock-dev libhiredis-dev libpq-dev bind9-dnsutils curl iproute2 openssl python3 redis-server
# The benchmarks do not compile without these.
PEER_PACKAGES = libsqlite3-dev rapidjson-dev
LINT_PACKAGES = clang-tidy flake8 git mypy
# Debian 12 ships promtool in the package of the Prometheus server. Later releases have a separate package.
SYSTEM_TEST_PACKAGES = $(TEST_PACKAGES) $(LINT_PACKAGES) chromium chromium-driver clang clang-format doxygen haproxy iputils-ping libcap2-bin \
  libclang-rt-dev nftables postgresql python3-jsonschema strace unbound $(shell apt-cache show promtool >/dev/null 2>&1 && echo promtool || echo prometheus)
CLANG_PACKAGES = $(TEST_PACKAGES) clang libclang-rt-dev lld

FUZZ_SECONDS ?= 600
SWARM_SECONDS ?= 600
SOURCES = git ls-files '*.cpp' '*.hpp'

# These errors come before a build of several minutes.
ifneq ($(words $(BUILD_TYPE)) $(filter-out Quick Release,$(BUILD_TYPE)),1 )
$(error BUILD_TYPE must be Quick or Release; the preset debug has full debug information)
endif
ifneq ($(filter run demo,$(MAKECMDGOALS)),)
ifneq ($(words $(PATTERN)) $(filter-out $(PATTERNS),$(PATTERN)),1 )
$(error PATTERN must be one of: $(PATTERNS))
endif
ifeq ($(filter run,$(MAKECMDGOALS)) $(PATTERN),run active-passive)
$(error active-passive needs a host for each node; use make demo PATTERN=active-passive)
endif
endif

# Ninja and ctest use all cores. Two targets side by side would share apt and a build directory.
.NOTPARALLEL:
.PHONY: help deps configured programs-configured balance-configured chat-configured embedded-configured build run demo install package check-deploy check-upgrade $(PROGRAMS) test test-system soak swarm docs sanitize sanitize-address sanitize-thread fuzz mutants benchmarks bench format tidy clean

help:
	@echo "make run       build kv and start three nodes on this machine, with PATTERN=$(PATTERN)"
	@echo "make demo      show a failover under load, with PATTERN= one of $(PATTERNS)"
	@echo "make test      build and run the unit tests, the simulations, and each pattern and sample on loopback"
	@echo "make test-system  build and run the tests that need root, a browser or minutes"
	@echo "make soak      run both, with ten times the seeds in long sweeps, and with all variants of slow tests"
	@echo "make swarm     simulate random clusters, work, faults and commands for SWARM_SECONDS=$(SWARM_SECONDS), or replay SEED=n"
	@echo "make docs      build the API reference into $(BUILD)/reference"
	@echo "make NAME      build one program: $(PROGRAMS)"
	@echo "make install   install libraries, headers, schemas and lab into PREFIX=$(PREFIX); for production, add BUILD_TYPE=Release"
	@echo "make package   build the Debian packages with -O2, into $(BUILD)/packages"
	@echo "make check-deploy  check the packages on three virtual machines, the Dockerfile and the Helm chart (needs root)"
	@echo "make check-upgrade  upgrade a cluster from the last release, or FROM=commit, under load and back"
	@echo "make sanitize  run sanitize-address (tests and fuzzers, with UBSan) and sanitize-thread (unit tests)"
	@echo "make fuzz      run each fuzzer for FUZZ_SECONDS=$(FUZZ_SECONDS) seconds under AddressSanitizer and UBSan"
	@echo "make mutants   run mutation tests: enable one deliberate bug at a time and check that a test fails"
	@echo "make bench     measure the tables and the plots of docs/reference/performance.md, in about 40 minutes"
	@echo "make benchmarks  build all programs of tests/bench with -O2, into $(RELEASE_BUILD)/bench"
	@echo "make format    run clang-format on all source files"
	@echo "make tidy      run clang-tidy, flake8 and mypy on the files that are new since release 0.1.0"
	@echo "make deps      install the missing Debian packages of both kinds of tests"
	@echo "make build     build everything into $(BUILD)/"
	@echo "make clean     remove $(BUILD)/ and the build directories of the other targets"

deps:
	@cmake/install-packages.sh $(SYSTEM_TEST_PACKAGES)

# Configures the build. The first argument (ON or OFF) enables the tests and balance. With OFF, their dependencies may be
# missing. The second argument (ON or OFF) makes warnings errors.
configure = $(call run_cmake,-DUNDERSTUDY_TESTS=$(1) -DUNDERSTUDY_DNS=$(1) -DUNDERSTUDY_WERROR=$(2) -DUNDERSTUDY_BENCHMARKS=OFF)
run_cmake = mkdir -p $(OUT) && { cmake -S . -B $(OUT) -G Ninja -DCMAKE_BUILD_TYPE=$(BUILD_TYPE) $(1) \
  >$(OUT)/configure.log 2>&1 || { cat $(OUT)/configure.log; exit 1; }; }
has_setting = grep -qsx '$(1):[A-Z]*=$(2)' $(OUT)/CMakeCache.txt
is_configured = [ -e $(OUT)/build.ninja ] && $(call has_setting,CMAKE_BUILD_TYPE,$(BUILD_TYPE))
compile = cmake --build $(OUT) -j $(JOBS)

programs-configured:
	@cmake/install-packages.sh $(RUN_PACKAGES)
	@$(is_configured) || { $(call configure,OFF,OFF); }

# These programs each need a library that no other program needs. Adding one to the build recompiles nothing else.
balance-configured: programs-configured
	@cmake/install-packages.sh $(BALANCE_PACKAGES)
	@$(call has_setting,UNDERSTUDY_DNS,ON) || { $(call run_cmake,-DUNDERSTUDY_DNS=ON); }

chat-configured: programs-configured
	@cmake/install-packages.sh $(CHAT_PACKAGES)
	@$(call has_setting,LIBJWT_FOUND,1) || { $(call run_cmake); }

embedded-configured: programs-configured
	@cmake/install-packages.sh $(EMBEDDED_PACKAGES)
	@$(call has_setting,HTTPLIB_FOUND,1) || { $(call run_cmake); }

configured:
	@cmake/install-packages.sh $(TEST_PACKAGES)
	@$(is_configured) && $(call has_setting,UNDERSTUDY_TESTS,ON) && $(call has_setting,UNDERSTUDY_WERROR,$(WERROR)) && \
	  $(call has_setting,LIBJWT_FOUND,1) || \
	  { $(call configure,ON,$(WERROR)); }

build: configured
	@$(compile)

# Builds one program and its libraries. Does not require the test dependencies.
$(PROGRAMS): programs-configured
	@[ -e $(OUT)/bin/$@ ] || echo "building $@: 5 to 8 minutes on two cores if it is the first program"
	@$(compile) --target $@
balance: balance-configured
chat: chat-configured
embedded: embedded-configured

run: kv
	@exec $(OUT)/bin/kv cluster --config $(CLUSTER)

demo: kv
	@cmake/install-packages.sh python3 $(if $(filter active-passive,$(PATTERN)),iproute2)
	@exec apps/demo/demo.py --kv $(OUT)/bin/kv $(PATTERN)

install: programs-configured
	@$(compile) --target lab package_libraries
	@cmake --install $(OUT) --prefix $(PREFIX)

package:
	@$(MAKE) -s balance-configured BUILD_TYPE=Release
	@cmake/install-packages.sh dpkg-dev file
	@cmake --build $(RELEASE_BUILD) -j $(JOBS) --target kv guard balance lab package_libraries
	@rm -rf $(BUILD)/packages
	@umask 022 && cpack --config $(RELEASE_BUILD)/CPackConfig.cmake -B $(abspath $(BUILD))/packages
	@rm -rf $(BUILD)/packages/_CPack_Packages

# See tests/system/deploy/check.py --help.
OPTIONS =
check-deploy: package
	@cmake --build $(RELEASE_BUILD) -j $(JOBS) --target orders
	@cmake/install-packages.sh bubblewrap buildah curl debootstrap e2fsprogs iproute2 openssh-client openssl python3 \
	  qemu-system-x86 xfsprogs
	@tests/system/deploy/check.py $(RELEASE_BUILD) $(BUILD)/packages $(OPTIONS)

# Needs the history of the repository, which a shallow clone lacks. The base is the newest tag before this commit, so that a
# release is not compared with itself.
FROM = $(shell git describe --tags --abbrev=0 HEAD^ 2>/dev/null || cat tests/data/formats/BASE)
check-upgrade: configured
	@[ "$$(git rev-parse --is-shallow-repository)" = false ] || { echo "make check-upgrade needs a full git clone"; exit 1; }
	@[ -e $(BUILD)-frozen ] || git clone -q --shared . $(BUILD)-frozen
	@commit=$$(git rev-parse --verify '$(FROM)^{commit}') && git -C $(BUILD)-frozen checkout -q --detach $$commit
	@$(MAKE) -s -C $(BUILD)-frozen configured BUILD=build BUILD_TYPE=Quick WERROR=OFF
	@for each in $(OUT) $(BUILD)-frozen/build; do cmake --build $$each -j $(JOBS) --target archive || exit 1; done
	@$(compile) --target wrong_clock counter
	@tests/system/formats/golden_test.py $(BUILD)-frozen/build/tests/archive $(OUT)/tests/libwrong_clock.so \
	  --written-by $(OUT)/tests/archive $(OUT)/bin/counter
	@tests/system/formats/upgrade_test.py $(BUILD)-frozen/build/tests/archive $(OUT)/tests/archive

# Tests of real processes mostly wait, so ctest runs two more tests than there are cores. The timeouts only catch hangs.
# They are set here, because the same test takes ten times as long in the soak. cmake/UnderstudyTest.cmake explains the labels.
run_tests = ctest --test-dir $(OUT) --output-on-failure -j $$(($(JOBS) + 2))
TEST_LABELS = '^(unit|sim|smoke|package)$$'

test: configured
	@[ -e $(OUT)/tests/node_test ] || echo "building the tests: about 20 minutes on two cores the first time"
	@$(compile) --target test_programs
	@$(run_tests) --timeout 900 -L $(TEST_LABELS)

test-system: deps configured
	@$(compile) --target system_test_programs
	@$(run_tests) --timeout 900 -LE $(TEST_LABELS)

# tests/support/soak.hpp explains the variable.
soak: deps build
	@UNDERSTUDY_SOAK=1 $(run_tests) --timeout 3600 -C soak

# docs/internals/testing.md explains the sweep. Each core runs seeds of its own. With SEED, runs only that seed.
swarm: configured
	@$(compile) --target swarm_test patterns_test
ifdef SEED
	@UNDERSTUDY_SEED=$(SEED) UNDERSTUDY_ONLY=$(ONLY) $(OUT)/tests/swarm_test --gtest_brief=1 --gtest_filter='Swarm.*'
else
	@UNDERSTUDY_SWARM_SECONDS=$$(($(SWARM_SECONDS) / 10)) $(OUT)/tests/patterns_test --gtest_brief=1 --gtest_filter='GuardSweep.*'
	@seq $(JOBS) | UNDERSTUDY_SWARM_SECONDS=$(SWARM_SECONDS) xargs -P $(JOBS) -I{} $(OUT)/tests/swarm_test --gtest_brief=1 --gtest_filter='Swarm.*'
endif

# Fails if a public name has no docstring. Does not compile anything.
docs:
	@cmake/install-packages.sh cmake doxygen
	@cmake -DOUTPUT=$(BUILD)/reference -P cmake/BuildReference.cmake

# The sanitizer builds use clang, which compiles instrumented code in two thirds of GCC's time.
configure_sanitized = cmake -S . -B $(BUILD)-$(1) -G Ninja -DCMAKE_CXX_COMPILER=clang++

sanitize: sanitize-address sanitize-thread

# A simulation must have the same trace with and without AddressSanitizer, whose allocator returns other addresses.
sanitize-address: deps configured
	@cmake/install-packages.sh $(CLANG_PACKAGES)
	@$(call configure_sanitized,asan) -DUNDERSTUDY_SANITIZE=address,undefined -DUNDERSTUDY_FUZZERS=ON
	@cmake --build $(BUILD)-asan -j $(JOBS) --target test_programs system_test_programs fuzzers cluster_hashes
	@ctest --test-dir $(BUILD)-asan --output-on-failure -j $(JOBS) --timeout 3600 -LE 'net|tools'
	@$(compile) --target cluster_hashes
	@tests/system/determinism/compare_hashes.sh $(OUT)/tests/cluster_hashes $(BUILD)-asan/tests/cluster_hashes 20

# Skips simulations, which are single-threaded. Also skips cluster tests, because matching the suppressions in tests/tsan.supp
# stalls an event loop for seconds.
sanitize-thread:
	@cmake/install-packages.sh $(CLANG_PACKAGES)
	@$(call configure_sanitized,tsan) -DUNDERSTUDY_SANITIZE=thread
	@cmake --build $(BUILD)-tsan -j $(JOBS) --target unit_test_programs orders
	@ctest --test-dir $(BUILD)-tsan --output-on-failure -j $(JOBS) --timeout 3600 -L unit
	@ctest --test-dir $(BUILD)-tsan --output-on-failure --timeout 3600 -R '^http_threads$$'

# Only the fuzzers are built with the sanitizers. The programs that write the seeds link the ordinary libraries.
fuzz:
	@cmake/install-packages.sh $(CLANG_PACKAGES)
	@cmake -S . -B $(BUILD)-fuzz -G Ninja -DUNDERSTUDY_FUZZERS=ON -DFUZZ_SECONDS=$(FUZZ_SECONDS) >/dev/null
	@cmake --build $(BUILD)-fuzz -j $(JOBS) --target fuzzers
	@ctest --test-dir $(BUILD)-fuzz --output-on-failure -j $(JOBS) -R '_fuzz$$'

mutants:
	@cmake/install-packages.sh $(TEST_PACKAGES)
	@tests/mutants/mutants.py apply $(BUILD)-mutants
	@$(MAKE) -s -C $(BUILD)-mutants configured BUILD=build BUILD_TYPE=Quick WERROR=OFF
	@cmake --build $(BUILD)-mutants/build -j $(JOBS) --target $$(tests/mutants/mutants.py programs)
	@tests/mutants/mutants.py run $(BUILD)-mutants

benchmarks:
	@$(MAKE) -s configured BUILD_TYPE=Release
	@cmake/install-packages.sh $(PEER_PACKAGES) wrk valgrind python3-matplotlib etcd-server erlang-base libgrpc++-dev libprotobuf-dev \
	  protobuf-compiler-grpc
	@cmake -S . -B $(RELEASE_BUILD) -DUNDERSTUDY_BENCHMARKS=ON >/dev/null
	@cmake --build $(RELEASE_BUILD) -j $(JOBS) --target benchmarks

# RESTATE is the directory of `npm install @restatedev/restate-server @restatedev/restate-sdk`. Without it, Restate is left out.
# BASELINE is the kv of another build, such as that of release 0.1.0, whose CPU time is then measured too.
bench: benchmarks
	@tests/bench/report.py $(RELEASE_BUILD) $(if $(RESTATE),--restate $(RESTATE)) $(if $(BASELINE),--baseline $(BASELINE))

format:
	@cmake/install-packages.sh clang-format
	@$(SOURCES) | xargs clang-format -i

# Lints the files that are new since release 0.1.0 (.ci/lint.py). Compiles nothing: the build directory only supplies the compiler's
# options and the generated headers. It is a directory of its own, because it also covers the benchmarks.
tidy:
	@cmake/install-packages.sh $(TEST_PACKAGES) $(PEER_PACKAGES) $(LINT_PACKAGES)
	@cmake -S . -B $(BUILD)-tidy -G Ninja -DUNDERSTUDY_BENCHMARKS=ON >/dev/null
	@ninja -C $(BUILD)-tidy -t targets all | grep -oE '^[a-zA-Z0-9_/.-]+\.capnp\.h' | grep -v '^/' | sort -u | xargs ninja -C $(BUILD)-tidy --quiet
	@.ci/lint.py $(BUILD)-tidy --jobs $(JOBS)

clean:
	@rm -rf $(BUILD) $(RELEASE_BUILD) $(BUILD)-asan $(BUILD)-tsan $(BUILD)-fuzz $(BUILD)-mutants $(BUILD)-tidy $(BUILD)-frozen \
	  apps/demo/data
