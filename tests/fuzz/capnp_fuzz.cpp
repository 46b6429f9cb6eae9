// Fuzz target for the Cap'n Proto bodies of HTTP calls. An accepted request must show the values of
// its input, must hold nothing besides them, and must be about as large as the limits allow at
// most.
#include "runtime/core/transport/capnp_body.hpp"

#include <kj/debug.h>

#include <cstdint>

#include "tests/runtime/core/json/json_test.capnp.h"

namespace {

namespace us = understudy;
using json_test::Everything;

void check_capnp_request(const std::string& bytes) {
  capnp::MallocMessageBuilder memory, parsed;
  auto request = memory.initRoot<Everything>();
  if (!us::from_capnp(bytes, request)) return;
  const auto size = request.totalSize().wordCount;
  KJ_ASSERT(size * sizeof(capnp::word) <= (8u << 20) + 2 * (bytes.size() + 4096));
  capnp::FlatArrayMessageReader input{us::as_words(bytes)};
  const auto json = us::to_json(request.asReader());
  KJ_ASSERT(json == us::to_json(input.getRoot<Everything>()), json);
  // JSON spells out the defaults, so its message is never the smaller one.
  KJ_ASSERT(!!us::from_json(json, parsed.initRoot<Everything>(), us::unknown_fields::skip), json);
  KJ_ASSERT(size <= parsed.getRoot<Everything>().totalSize().wordCount, json);
}

/// Treats the input as the C++ client treats a reply. The copy must be readable without an error.
void check_capnp_reply(const std::string& bytes) {
  std::optional<std::string> copy;
  try {
    capnp::FlatArrayMessageReader input{us::as_words(bytes), {.traversalLimitInWords = 1u << 16}};
    copy = us::to_bounded_capnp(input.getRoot<Everything>(), 1u << 14);
  } catch (const kj::Exception&) {
  }
  if (!copy) return;
  capnp::FlatArrayMessageReader reply{us::as_words(*copy)};
  KJ_ASSERT(us::to_bounded_capnp(reply.getRoot<Everything>(), 1u << 14) == copy);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string aligned{reinterpret_cast<const char*>(data), size};
  check_capnp_request(aligned);
  check_capnp_reply(aligned);
  return 0;
}
