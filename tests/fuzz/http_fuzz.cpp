// Fuzz target for the filter of HTTP requests, and for the parser of HTTP responses. The requests
// that pass must not depend on how the input is split into reads, and must pass again unchanged.
// The first byte sets the read size.
#include "runtime/net/http/request_filter.hpp"

#include <array>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <tuple>
#include <vector>

namespace {

/// Returns the complete requests that the filter passes on before it rejects one.
std::vector<std::string> filter_in_chunks(std::string_view input, std::size_t chunk) {
  understudy::request_filter filter;
  std::vector<std::string> requests(1);
  std::array<char, 512> buffer;
  for (std::size_t at = 0; at < input.size(); at += chunk) {
    filter.feed(input.substr(at, chunk));
    while (!filter.rejection()) {
      while (const auto size = filter.take(buffer)) requests.back().append(buffer.data(), size);
      if (!filter.is_complete()) break;
      requests.emplace_back();
      filter.start_next_request();
    }
  }
  requests.pop_back();
  return requests;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  const auto requests = filter_in_chunks(input, input.size());
  if (requests != filter_in_chunks(input, 1u + data[0])) std::abort();
  for (const auto& each : requests)
    if (filter_in_chunks(each, each.size()) != std::vector{each}) std::abort();
  std::ignore = understudy::read_response(input);
  return 0;
}
