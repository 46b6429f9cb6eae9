// Fuzz target for the RESP parser, which reads the bytes that a Redis client sends. The parse
// result must not depend on how the input is split into reads. The first byte sets the read size,
// and its second bit selects the limits for a client without a login.
#include "apps/kv/resp/resp_parser.hpp"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

namespace {

struct outcome {
  std::vector<std::vector<std::string>> commands;
  std::string error;

  bool operator==(const outcome&) const = default;
};

/// Parses and removes all complete commands at the front of `received`. Returns false on a protocol
/// error, after which the server would close the connection.
bool parse(kv::resp_parser& parser, bool unauthenticated, std::string& received, outcome& into) {
  for (;;) {
    const auto result = parser.next(received, unauthenticated);
    if (parser.consumed() > received.size()) std::abort();
    if (result == kv::resp_parser::result::failed) {
      into.error = parser.error();
      return false;
    }
    if (result == kv::resp_parser::result::command) {
      auto& command = into.commands.emplace_back();
      for (std::size_t i = 0; i < parser.argument_count(); ++i)
        command.emplace_back(parser.argument(received, i));
    }
    received.erase(0, parser.consumed());
    if (result == kv::resp_parser::result::incomplete) return true;
  }
}

outcome parse_in_chunks(std::string_view input, std::size_t chunk, bool unauthenticated) {
  kv::resp_parser parser{1u << 20};
  outcome result;
  std::string received;
  for (std::size_t at = 0; at < input.size(); at += chunk) {
    received += input.substr(at, chunk);
    if (!parse(parser, unauthenticated, received, result)) break;
  }
  return result;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  const bool unauthenticated = (data[0] & 2) != 0;
  if (parse_in_chunks(input, input.size(), unauthenticated) !=
      parse_in_chunks(input, 1u + data[0], unauthenticated))
    std::abort();
  return 0;
}
