# make run    builds the shop and starts three nodes on this machine
# make test   builds and runs the tests
# make lab    compares the replication settings under the faults of cellar.toml
#
# If Understudy is not installed in /usr/local, add PREFIX=DIRECTORY to the first command.

PREFIX ?= /usr/local
BUILD_TYPE ?= RelWithDebInfo

.PHONY: run test lab shop shop_test shop_lab clean

run: shop
	@exec build/shop cluster --config shop.toml

test: shop_test
	@build/shop_test

lab: shop_lab
	@build/shop_lab --config cellar.toml

shop shop_test shop_lab: build/build.ninja
	@cmake --build build --target $@

build/build.ninja:
	@cmake -S . -B build -G Ninja -DCMAKE_BUILD_TYPE=$(BUILD_TYPE) -DCMAKE_PREFIX_PATH=$(abspath $(PREFIX))

clean:
	@rm -rf build
