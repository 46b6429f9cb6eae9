# make run    installs what is missing, builds, and starts the kv sample: three node processes on loopback
# make test   the same set-up, then every test
# make help   the other targets

BUILD ?= build
JOBS ?= $(shell nproc)
CLUSTER ?= demo.toml
PREFIX ?= /usr/local
PROGRAMS = kv counter tags guard balance lab

# Debian 12 and Ubuntu of that age: what kv needs, and what the tests and the habits of its authors need besides.
RUN_PACKAGES = g++ cmake ninja-build pkg-config ccache libcaf-dev capnproto libcapnp-dev libxxhash-dev libtomlplusplus-dev \
  libcli11-dev nlohmann-json3-dev libfmt-dev prometheus-cpp-dev librocksdb-dev \
  libnl-route-3-dev libmimalloc-dev libldns-dev redis-tools
PACKAGES = $(RUN_PACKAGES) libgtest-dev libgmock-dev libbenchmark-dev librapidcheck-dev libhiredis-dev dnsutils redis-server \
  curl procps iproute2 iputils-ping nftables libcap2-bin clang libclang-rt-14-dev clang-tidy clang-format

SOURCES = git ls-files '*.cpp' '*.hpp'

.PHONY: help deps build run install $(PROGRAMS) test sanitize mutants bench format tidy clean

help:
	@echo "make run       build the kv sample, and start three nodes of it on this machine"
	@echo "make test      build, and run every test"
	@echo "make NAME      build one program: $(PROGRAMS)"
	@echo "make install   install libraries, headers, schemas and lab into PREFIX=$(PREFIX)"
	@echo "make sanitize  every test under AddressSanitizer and UBSan, with fuzzers; then under ThreadSanitizer"
	@echo "make mutants   switches on bugs one at a time: the tests must notice each"
	@echo "make bench     build and run the benchmarks"
	@echo "make format    clang-format every source file"
	@echo "make tidy      clang-tidy every source file"
	@echo "make deps      install the packages that are missing"
	@echo "make build     build everything into $(BUILD)/"
	@echo "make clean     remove $(BUILD)/ and the build directories of the other targets"

deps:
	@cmake/install-packages.sh $(PACKAGES)

# Without the tests, whatever only they need may be missing.
configure = mkdir -p $(BUILD) && { cmake -S . -B $(BUILD) -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo \
  -DUNDERSTUDY_TESTS=$(1) -DUNDERSTUDY_BENCHMARKS=OFF >$(BUILD)/configure.log 2>&1 || { cat $(BUILD)/configure.log; exit 1; }; }

build: deps
	@grep -qs UNDERSTUDY_TESTS:BOOL=ON $(BUILD)/CMakeCache.txt || { $(call configure,ON); }
	@[ -e $(BUILD)/bin/lab ] || echo "building everything: about 15 minutes on two cores the first time"
	@cmake --build $(BUILD) -j $(JOBS)

# Only what this program needs; the packages of the tests may be missing.
$(PROGRAMS):
	@cmake/install-packages.sh $(RUN_PACKAGES)
	@[ -e $(BUILD)/build.ninja ] || { $(call configure,OFF); }
	@[ -e $(BUILD)/bin/$@ ] || echo "building $@: about 4 minutes on two cores if it is the first program"
	@cmake --build $(BUILD) -j $(JOBS) --target $@

run: kv
	@exec $(BUILD)/bin/kv cluster --config $(CLUSTER)

install: lab
	@cmake --build $(BUILD) -j $(JOBS) --target package_libraries
	@cmake --install $(BUILD) --prefix $(PREFIX)

test: build
	@ctest --test-dir $(BUILD) --output-on-failure -j $(JOBS)

# Not under ThreadSanitizer: simulations, which have one thread, and whole clusters, whose loops stand for seconds while what
# tests/tsan.supp leaves out is looked up.
sanitize: deps
	@cmake -S . -B $(BUILD)-asan -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_SANITIZE=address,undefined \
	  -DUNDERSTUDY_FUZZERS=ON
	@cmake --build $(BUILD)-asan -j $(JOBS)
	@ctest --test-dir $(BUILD)-asan --output-on-failure -LE net
	@cmake -S . -B $(BUILD)-tsan -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_SANITIZE=thread
	@cmake --build $(BUILD)-tsan -j $(JOBS)
	@ctest --test-dir $(BUILD)-tsan --output-on-failure -LE 'net|cluster|sim'

mutants: deps
	@cmake -S . -B $(BUILD)-mutants -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_MUTANTS=ON >/dev/null
	@cmake --build $(BUILD)-mutants -j $(JOBS) --target leader_follower_sim_test leader_follower_rules_test simulated_cluster_test client_test loss_test log_test log_property_test multi_writer_test crdt_test leader_leader_test leaderless_test
	@tests/mutants/run.sh $(BUILD)-mutants

bench: build
	@cmake -S . -B $(BUILD) -DUNDERSTUDY_BENCHMARKS=ON >/dev/null
	@cmake --build $(BUILD) -j $(JOBS)
	@for program in $(BUILD)/bench/*; do echo "== $$program"; $$program || exit 1; done

format: deps
	@$(SOURCES) | xargs clang-format -i

# With a command for each file, and clang's own flags. Not what only builds where gRPC is.
tidy: deps
	@cmake -S . -B $(BUILD)-tidy -G Ninja -DCMAKE_CXX_COMPILER=clang++ -DCMAKE_BUILD_TYPE=RelWithDebInfo -DUNDERSTUDY_GROUPS=OFF >/dev/null
	@ninja -C $(BUILD)-tidy -t targets all | grep -oE '^[a-zA-Z0-9_/.-]+\.capnp\.h' | grep -v '^/' | sort -u | xargs ninja -C $(BUILD)-tidy
	@git ls-files '*.cpp' ':!tests/bench/kv/etcd_load.cpp' | xargs -P $(JOBS) -n 4 clang-tidy -p $(BUILD)-tidy --quiet

clean:
	@rm -rf $(BUILD) $(BUILD)-asan $(BUILD)-tsan $(BUILD)-mutants $(BUILD)-tidy
