#pragma once
/// The message in which a handler of a plain actor writes its reply.

#include <understudy/record.hpp>

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/request_budget.hpp"

#include <array>
#include <cstdint>
#include <cstring>
#include <string>

namespace understudy::detail {

/// A short reply needs no memory of its own. Any further memory counts against the running budget.
class reply_builder final : public call_body {
 public:
  /// Returns the reply in the stream format. It must have a root.
  std::string to_bytes() {
    const auto segments = getSegmentsForOutput();
    if (segments.size() > 1) return understudy::to_bytes(*this);

    // The segment table has the number of further segments, and then the size of the first.
    const std::array<std::uint32_t, 2> table{0, static_cast<std::uint32_t>(segments[0].size())};
    auto* const start = reinterpret_cast<char*>(table_place());
    std::memcpy(start, table.data(), sizeof table);
    return {start, sizeof table + segments[0].asChars().size()};
  }

 private:
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override {
    if (const auto words = heap_words_for(words_min); words > 0) charge(words_min, words);
    return call_body::allocateSegment(words_min);
  }
  [[gnu::noinline]] void charge(std::size_t object_words, std::size_t segment_words) {
    constexpr auto word_bytes = sizeof(capnp::word);
    if (auto* budget = request_budget::current())
      budget->check_growth(*this, sizeInWords() * word_bytes, object_words * word_bytes);
    charge_.add(segment_words * word_bytes);
  }

  memory_charge charge_;
};

}  // namespace understudy::detail
