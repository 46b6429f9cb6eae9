#include "runtime/net/http/request_filter.hpp"

#include "runtime/net/http/entity_path.hpp"
#include "runtime/net/http/kj_support.hpp"

#include <kj/compat/http.h>
#include <kj/encoding.h>

#include <algorithm>
#include <charconv>
#include <utility>

namespace understudy {

namespace {

constexpr std::size_t head_max = 16u << 10;
/// A parsed header takes more than 100 bytes, however short its line is.
constexpr unsigned headers_max = 100;
/// KJ copies the joined values whenever one of its own headers is repeated, and frees the copies
/// only with the connection. A request with repeated headers is therefore the connection's last.
constexpr unsigned repeated_headers_max = 4;

bool is_control_character(char c) {
  return static_cast<unsigned char>(c) < 0x20;
}

bool is_valid_target(std::string_view target) {
  return (target.starts_with('/') || target.starts_with("http://")) &&
         target.find(' ') == target.npos &&
         (target.find('%') == target.npos ||
          !kj::decodeUriComponent(kj::arrayPtr(target.data(), target.size())).hadErrors);
}

/// Returns true if KJ would drop a segment of the path. A proxy that allows /product/tea/ would
/// then also allow /product/tea/../bank, and the key `a//b` would become `a/b`.
bool has_vanishing_segment(std::string_view target) {
  auto rest = target.substr(0, target.find('?'));
  if (rest.starts_with("http:")) rest.remove_prefix(rest.find('/'));
  rest.remove_prefix(std::min(rest.find_first_not_of('/'), rest.size()));
  while (!rest.empty()) {
    const auto segment = rest.substr(0, rest.find('/'));
    for (const std::string_view dots : {"", ".", "..", "%2e", "%2e.", ".%2e", "%2e%2e"})
      if (equals_ignoring_case(segment, dots)) return true;
    rest.remove_prefix(std::min(segment.size() + 1, rest.size()));
  }
  return false;
}

}  // namespace

void request_filter::feed(std::string_view bytes) {
  std::string_view rest = input_.append(bytes);
  while (!rejection_ && !is_complete() && step(rest)) {
  }
  input_.erase(0, input_.size() - rest.size());
}

std::size_t request_filter::take(std::span<char> buffer) {
  const auto count = output_.copy(buffer.data(), buffer.size());
  output_.erase(0, count);
  return count;
}

void request_filter::start_next_request() {
  request_ = {};
  feed({});
}

void request_filter::reject(int status, std::string_view text) {
  if (!rejection_) rejection_ = http_error(status, text);
  if (status == 405) rejection_->headers.emplace("Allow", "GET, HEAD, POST, DELETE");
}

bool request_filter::step(std::string_view& rest) {
  auto& next = request_.next;
  if (next == part::body || next == part::chunk) {
    const auto data = rest.substr(0, request_.missing);
    rest.remove_prefix(data.size());
    output_ += data;
    request_.body_size += data.size();
    request_.missing -= data.size();
    request_.lines_size = 0;
    if (request_.missing == 0) next = next == part::body ? part::end : part::chunk_end;
    return request_.missing == 0;
  }
  // A line ends with LF. In the headers, the CR before the LF is optional (RFC 9112, 2.2).
  auto line = rest.substr(0, rest.find('\n'));
  if (request_.lines_size + line.size() > head_max)
    reject(431, "the request line and the headers exceed 16 KiB");
  const auto size = line.size() + 1;
  const bool frames_chunk = next == part::chunk_size || next == part::chunk_end;
  if (line.ends_with('\r'))
    line.remove_suffix(1);
  else if (frames_chunk && size <= rest.size())  // A proxy may disagree about such a line's end.
    reject(400, "a line of a chunked body does not end with CRLF");
  // Do not wait for the end of the line, because a TLS client sends no line and waits.
  if (next == part::request_line && !line.empty() && is_control_character(line.front()))
    reject(400, "the request line is not valid HTTP/1.1");
  if (rejection_ || size > rest.size()) return false;
  rest.remove_prefix(size);
  request_.lines_size += size;
  check_line(line);
  return true;
}

void request_filter::check_line(std::string_view line) {
  switch (request_.next) {
    case part::request_line: return line.empty() ? void() : check_request_line(line);
    case part::header: return line.empty() ? end_headers() : check_header(line);
    case part::chunk_size: return check_chunk_size(line);
    case part::chunk_end:
      if (!line.empty()) return reject(400, "a chunk is longer than its declared size");
      request_.next = part::chunk_size;
      return pass_line("");
    default:  // KJ takes the last chunk as the end, so that chunk is passed on after the trailers.
      if (!line.empty()) return;
      request_.next = part::end;
      return pass_line("0\r\n");
  }
}

void request_filter::check_request_line(std::string_view line) {
  const auto method = line.substr(0, line.find(' '));
  const auto target_end = line.rfind(' ');
  const auto protocol = line.substr(target_end + 1);
  if (target_end == line.npos || target_end == method.size() || !protocol.starts_with("HTTP/") ||
      std::ranges::any_of(line, is_control_character))
    return reject(400, "the request line is not valid HTTP/1.1");
  if (!protocol.starts_with("HTTP/1.")) return reject(505, "only HTTP/1.1 is supported");
  if (method != "GET" && method != "HEAD" && method != "POST" && method != "DELETE" &&
      method != "OPTIONS")
    return reject(405, "only GET, HEAD, POST and DELETE are supported");
  const auto target = line.substr(0, target_end).substr(method.size() + 1);
  if (!is_valid_target(target)) return reject(400, "the URL is malformed");
  if (has_vanishing_segment(target))
    return reject(400, "the path has an empty or a dot segment; pass such a key as -?key=KEY");
  request_.is_http_1_0 = protocol == "HTTP/1.0";
  request_.next = part::header;
  pass_line(line);
}

void request_filter::check_header(std::string_view line) {
  if (++request_.headers > headers_max) return reject(431, "the request has more than 100 headers");
  line = line.substr(0, line.find_last_not_of(" \t") + 1);
  const std::string name{line.substr(0, line.find(':'))};
  if (name.size() == line.size() || name.find_first_of(" \t") != name.npos ||
      line.find('\r') != line.npos || line.find('\0') != line.npos)
    return reject(400, "a header is malformed");
  const auto value =
      line.substr(std::min(line.find_first_not_of(" \t", name.size() + 1), line.size()));
  KJ_IF_MAYBE (id, kj_header_table().stringToId(name.c_str())) {
    const auto bit = 1u << id->hashCode();
    if ((request_.seen_headers & bit) != 0 && ++request_.repeated_headers > repeated_headers_max)
      return reject(400, "too many headers are repeated");
    request_.seen_headers |= bit;
  }
  // If a proxy appends its header to that of its client, the client must not gain a group.
  if ((equals_ignoring_case(name, caller_header) &&
       std::exchange(request_.has_caller_header, true)) ||
      (equals_ignoring_case(name, groups_header) &&
       std::exchange(request_.has_groups_header, true)))
    return reject(400, "the header " + name + " is repeated");
  const bool is_length = equals_ignoring_case(name, "Content-Length");
  const bool is_encoding = equals_ignoring_case(name, "Transfer-Encoding");
  if ((is_length || is_encoding) &&
      (request_.content_length || request_.is_chunked || (is_encoding && is_http_1_0())))
    return reject(400, "the body's length is ambiguous");
  if (is_encoding && !equals_ignoring_case(value, "chunked"))
    return reject(501, "only the chunked transfer encoding is supported");
  if (equals_ignoring_case(name, "Content-Encoding") && !equals_ignoring_case(value, "identity"))
    return reject(415, "compressed bodies are not supported");
  if (is_length) request_.content_length = parse_size(value, 10);
  if (is_encoding) request_.is_chunked = true;
  pass_line(line);
}

// A request that specifies no length has no body (RFC 9112, 6.3).
void request_filter::end_headers() {
  request_.missing = request_.content_length.value_or(0);
  request_.next = request_.is_chunked ? part::chunk_size : part::body;
  request_.lines_size = 0;
  pass_line("");
}

void request_filter::check_chunk_size(std::string_view line) {
  request_.missing = parse_size(line.substr(0, line.find_first_of("; \t")), 16);
  request_.next = request_.missing == 0 ? part::trailer : part::chunk;
  if (request_.missing > 0) pass_line(kj::str(kj::hex(request_.missing)).cStr());
}

std::size_t request_filter::parse_size(std::string_view digits, int base) {
  std::size_t size = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), size, base);
  if (digits.empty() || end != digits.end())
    reject(400, "the size of the body or of a chunk is not a number");
  else if (error != std::errc{} || size > http_body_max - request_.body_size)
    reject(413, "the body exceeds the limit of 1 MiB");
  return rejection_ ? 0 : size;
}

}  // namespace understudy
