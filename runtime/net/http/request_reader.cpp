#include "runtime/net/http/request_reader.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace understudy {

namespace {

constexpr std::size_t head_max = 16u << 10;

bool same_word(std::string_view a, std::string_view b) {
  return !case_insensitive_less{}(a, b) && !case_insensitive_less{}(b, a);
}

template <class Number>
std::optional<Number> whole_number(std::string_view text, int base) {
  Number number = 0;
  const auto [end, wrong] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (text.empty() || wrong == std::errc::invalid_argument || end != text.data() + text.size())
    return std::nullopt;
  return wrong == std::errc::result_out_of_range ? static_cast<Number>(-1) : number;
}

/// With "%41" for "A"; nullopt: malformed.
std::optional<std::string> url_decoded(std::string_view text, bool plus_is_space) {
  std::string plain;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%') {
      const auto byte = whole_number<unsigned char>(text.substr(i + 1, 2), 16);
      if (!byte || text.size() < i + 3) return std::nullopt;
      plain += static_cast<char>(*byte);
      i += 2;
    } else {
      plain += text[i] == '+' && plus_is_space ? ' ' : text[i];
    }
  }
  return plain;
}

bool read_query(std::string_view text, std::multimap<std::string, std::string>& into) {
  while (!text.empty()) {
    const auto end = std::min(text.find('&'), text.size());
    const auto pair = text.substr(0, end);
    const auto equals = std::min(pair.find('='), pair.size());
    const auto name = url_decoded(pair.substr(0, equals), true);
    const auto value = url_decoded(pair.substr(std::min(equals + 1, pair.size())), true);
    if (!name || !value) return false;
    if (!pair.empty()) into.emplace(*name, *value);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return true;
}

}  // namespace

request_reader::state request_reader::feed(std::string_view bytes) {
  started_ = started_ || !bytes.empty();
  bytes_ += bytes;
  while (!rejected_ && part_ != part::end && step()) {
  }
  bytes_.erase(0, std::exchange(at_, 0));
  if (rejected_) return state::rejected;
  return part_ == part::end ? state::complete : state::reading;
}

bool request_reader::should_send_continue() {
  return std::exchange(invites_, false) && bytes_.empty() && body_size() == 0;
}

void request_reader::reject(int status, std::string_view text) {
  rejected_ = true;
  rejection_ = {status, "{\"error\":\"" + std::string{text} + "\"}"};
}

// Ends with LF; CR before it is not required: people type requests (RFC 9112, 2.2).
std::optional<std::string> request_reader::line() {
  const auto end = bytes_.find('\n', at_);
  const auto size = std::min(end, bytes_.size()) - at_;
  if (lines_size_ + size > head_max) reject(431, "the request line and the headers exceed 16 KiB");
  // A TLS client waits for an answer, and sends no line.
  if (part_ == part::request_line && size > 0 && static_cast<unsigned char>(bytes_[at_]) < 0x20 &&
      bytes_[at_] != '\r')
    reject(400, "the request line is not valid HTTP/1.1");
  if (rejected_ || end == bytes_.npos) return std::nullopt;
  auto text = bytes_.substr(at_, size);
  at_ = end + 1;
  lines_size_ += size + 1;
  if (text.ends_with('\r')) text.pop_back();
  return text;
}

bool request_reader::step() {
  if (part_ == part::body) return fill_body(part::end);
  if (part_ == part::chunk) return fill_body(part::chunk_end);
  const auto text = line();
  if (!text) return false;
  switch (part_) {
    case part::request_line:
      if (!text->empty()) read_request_line(*text);
      break;
    case part::headers:
      if (text->empty())
        end_headers();
      else if (!read_header(*text, request_.headers))
        reject(400, "a header is malformed");
      break;
    case part::chunk_size: read_chunk_size(*text); break;
    case part::chunk_end:
      part_ = part::chunk_size;
      lines_size_ = 0;
      if (!text->empty()) reject(400, "a chunk is longer than its declared size");
      break;
    case part::trailers:
      if (text->empty()) part_ = part::end;
      break;
    case part::body:
    case part::chunk:
    case part::end: break;
  }
  return true;
}

void request_reader::read_request_line(std::string_view text) {
  const auto method_end = text.find(' ');
  const auto target_end = text.rfind(' ');
  if (method_end == text.npos || target_end == method_end)
    return reject(400, "the request line is not valid HTTP/1.1");
  const auto method = text.substr(0, method_end);
  const auto protocol = text.substr(target_end + 1);
  if (!protocol.starts_with("HTTP/")) return reject(400, "the request line is not valid HTTP/1.1");
  if (!protocol.starts_with("HTTP/1.")) return reject(505, "only HTTP/1.1 is supported");
  old_ = protocol == "HTTP/1.0";
  head_only_ = method == "HEAD";
  request_.method = head_only_ ? "GET" : method;
  if (request_.method != "GET" && method != "POST") {
    reject(405, "only GET, HEAD and POST are supported");
    rejection_.headers.emplace("Allow", "GET, HEAD, POST");
    return;
  }
  part_ = part::headers;
  read_target(text.substr(method_end + 1, target_end - method_end - 1));
}

// "/path?query", or a whole URL, whose host counts more than the header (RFC 9112, 3.2.2).
void request_reader::read_target(std::string_view target) {
  constexpr std::string_view scheme = "http://";
  if (target.starts_with(scheme)) {
    target.remove_prefix(scheme.size());
    const auto host_end = std::min(target.find_first_of("/?"), target.size());
    url_host_ = target.substr(0, host_end);
    target.remove_prefix(host_end);
    if (target.empty()) target = "/";
  }
  const auto question = std::min(target.find('?'), target.size());
  auto path = url_decoded(target.substr(0, question), false);
  if (!path || !path->starts_with('/') || target.find(' ') != target.npos ||
      !read_query(target.substr(std::min(question + 1, target.size())), request_.query))
    return reject(400, "the URL is malformed");
  request_.path = std::move(*path);
}

void request_reader::end_headers() {
  auto& headers = request_.headers;
  if (!url_host_.empty()) headers.insert_or_assign("Host", url_host_);
  const auto length = headers.find("Content-Length");
  const auto transfer = headers.find("Transfer-Encoding");
  const auto encoding = headers.find("Content-Encoding");
  if (encoding != headers.end() && !same_word(encoding->second, "identity"))
    return reject(415, "compressed bodies are not supported");
  if (transfer != headers.end()) {
    if (length != headers.end() || old_) return reject(400, "the body's length is ambiguous");
    if (!same_word(transfer->second, "chunked"))
      return reject(501, "only the chunked transfer encoding is supported");
    part_ = part::chunk_size;
  } else if (length != headers.end()) {
    const auto size = whole_number<std::size_t>(length->second, 10);
    if (!size) return reject(400, "Content-Length is not a number");
    if (*size > http_body_max) return reject(413, "the body exceeds the limit of 1 MiB");
    missing_ = *size;
    part_ = part::body;
  } else {
    part_ = part::end;
  }
  lines_size_ = 0;
  const auto expects = headers.find("Expect");
  invites_ = part_ != part::end && !old_ && expects != headers.end() &&
             same_word(expects->second, "100-continue");
}

void request_reader::read_chunk_size(std::string_view text) {
  const auto digits = text.substr(0, text.find_first_of("; \t"));  // extensions may follow
  const auto size = whole_number<std::size_t>(digits, 16);
  if (!size) return reject(400, "a chunk has no valid size");
  if (*size > http_body_max - body_size())
    return reject(413, "the body exceeds the limit of 1 MiB");
  missing_ = *size;
  part_ = *size == 0 ? part::trailers : part::chunk;
}

bool request_reader::fill_body(part next) {
  const auto count = std::min(missing_, bytes_.size() - at_);
  request_.body.append(bytes_, at_, count);
  at_ += count;
  missing_ -= count;
  if (missing_ > 0) return false;
  part_ = next;
  return true;
}

}  // namespace understudy
