#pragma once
/// A running hash of a simulation's events. Tests compare the hashes of two runs to verify
/// determinism.

#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace understudy::sim {

class trace_hash {
 public:
  void add(std::uint64_t number) {
    constexpr std::uint64_t odd = 0x9fb21c651e98df25u;
    value_ = (std::rotl(value_, 31) ^ number) * odd;
  }
  void add(std::span<const std::byte> bytes);
  void add(std::string_view text) { add(std::as_bytes(std::span{text})); }
  std::uint64_t value() const { return value_; }

 private:
  std::uint64_t value_ = 0;
};

}  // namespace understudy::sim
