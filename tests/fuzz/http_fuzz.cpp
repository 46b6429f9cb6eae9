// Fuzz target for the parser of HTTP requests. The requests that pass, and the first
// rejection, must not depend on how the input is split into reads. Each request that passes must
// end where a naive proxy would end it. The first byte sets the read size.
#include "runtime/core/strings.hpp"
#include "runtime/live/net/http/request_parser.hpp"

#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

namespace {

/// Returns the size of the valid request at the start of `text`, for a proxy that ends each line at
/// LF, knows nothing of quotes or folding, and believes the last header that gives a length.
std::size_t naive_size(const std::string& text) {
  std::size_t at = text.find_first_not_of("\r\n");
  const auto next_line = [&] {
    const auto end = text.find('\n', at);
    if (end == text.npos) std::abort();
    auto line = text.substr(at, end - at);
    at = end + 1;
    return line == "\r" ? "" : line;
  };
  std::size_t length = 0;
  bool is_chunked = false;
  for (std::string line; !(line = next_line()).empty();) {
    const auto name = line.substr(0, line.find(':'));
    is_chunked |= understudy::equals_ignoring_case(name, "Transfer-Encoding");
    if (understudy::equals_ignoring_case(name, "Content-Length"))
      length = std::stoul(line.substr(name.size() + 1));
  }
  if (!is_chunked) return at + length;
  while ((length = std::stoul(next_line(), nullptr, 16)) > 0) at += length + 2;
  while (!next_line().empty()) {
  }
  return at;
}

/// Describes the complete requests in `input`, and the rejection that follows them.
std::vector<std::string> parse_in_pieces(std::string_view input, std::size_t piece_size) {
  std::vector<std::string> results;
  auto parser = understudy::request_parser::create();
  for (std::size_t start = 0, at = 0; at < input.size() && !parser->rejection;) {
    auto piece = input.substr(at, piece_size - at % piece_size);
    const auto end = at + piece.size();
    const bool is_complete = parser->parse_head(piece) && parser->parse_body(piece);
    at = end - piece.size();
    if (!is_complete) continue;
    if (naive_size(std::string{input.substr(start)}) != at - start) std::abort();
    const auto& request = parser->request;
    auto& text = results.emplace_back(request.method + encode_target(request) + request.body);
    for (const auto& [name, value] : request.headers) text += name + ':' + value + '\n';
    parser = understudy::request_parser::create();
    start = at;
  }
  if (parser->rejection) results.push_back(parser->rejection->body);
  return results;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  if (parse_in_pieces(input, input.size()) != parse_in_pieces(input, 1u + data[0])) std::abort();
  return 0;
}
