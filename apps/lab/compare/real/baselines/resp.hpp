#pragma once
/// Commands and replies of Redis as a client sends and reads them (RESP2). Pure.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::compare {

struct resp_reply {
  enum class kind : std::uint8_t { text, error, integer, nil, array };
  kind type = kind::nil;
  std::string text = {};  ///< of a text, an error or a number
  std::vector<resp_reply> items = {};

  bool is_error() const { return type == kind::error; }
};

std::string resp_command(const std::vector<std::string_view>& args);

/// The replies that are whole; what is behind them was cut off, or is none.
std::vector<resp_reply> parse_resp(std::string_view bytes);

}  // namespace understudy::compare
