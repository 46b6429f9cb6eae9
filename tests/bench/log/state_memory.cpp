// Benchmarks the memory use and CPU time of the in-memory state, with 16-byte keys and 160-byte
// values.
//
// Usage: state_memory [keys]
#include "runtime/storage/state/memory_state.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <unistd.h>

namespace {

double cpu_seconds() {
  timespec now{};
  ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) * 1e-9;
}

std::size_t resident_bytes() {
  std::size_t pages = 0;
  std::ifstream{"/proc/self/statm"} >> pages >> pages;
  return pages * static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
}

std::string key_of(std::uint64_t number) {
  char text[17];
  std::snprintf(text, sizeof text, "%016llx",
                static_cast<unsigned long long>(number * 0x9e3779b97f4a7c15));
  return text;
}

}  // namespace

int main(int argc, char** argv) {
  const auto keys = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 1'000'000;
  auto state = understudy::make_memory_state();
  auto before = resident_bytes();
  auto start = cpu_seconds();
  const std::string value(160, 'v');
  for (std::uint64_t i = 0; i < keys; ++i) {
    const auto key = key_of(i);
    const understudy::state_change put{understudy::change_kind::put, key, value};
    state->apply({&put, 1}, {});
  }
  auto took = cpu_seconds() - start;
  auto used = resident_bytes() - before;
  start = cpu_seconds();
  std::uint64_t bytes = 0;
  for (std::uint64_t i = 0; i < keys; ++i) bytes += state->get(key_of(i))->size();
  auto get = cpu_seconds() - start;
  const auto count = static_cast<double>(keys);
  std::printf(
      "%llu keys of 16 B, values of 160 B: %.1f bytes per key (%.2f x), put %.0f ns, get %.0f ns\n",
      static_cast<unsigned long long>(keys), static_cast<double>(used) / count,
      static_cast<double>(used) / count / 176, took / count * 1e9, get / count * 1e9);
  return bytes == keys * 160 ? 0 : 1;
}
