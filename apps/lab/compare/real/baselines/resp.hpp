#pragma once
/// Encodes Redis commands and parses Redis replies in the RESP2 protocol, for the Redis baseline.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::compare {

struct resp_reply {
  enum class kind : std::uint8_t { text, error, integer, nil, array };
  kind type = kind::nil;
  std::string text = {};  ///< The content of a string, error or integer reply.
  std::vector<resp_reply> items = {};

  bool is_error() const { return type == kind::error; }
};

std::string resp_command(const std::vector<std::string_view>& args);

/// Parses consecutive replies from `bytes`. Stops at the first truncated or invalid reply.
std::vector<resp_reply> parse_resp(std::string_view bytes);

}  // namespace understudy::compare
