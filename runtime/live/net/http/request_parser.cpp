// Beast does the parsing, but never sees raw input. beast_parser filters the input first:
// 1. take_line() collects one line, and applies the limits and the stricter rules.
// 2. end_line() passes the collected lines to Beast. Only the data of a body goes there directly.
// 3. Beast calls the on_*_impl() functions, which check the parts and fill in the request.
//
// The *head* is the request line with the headers. The first reject() ends the parsing, and its
// response becomes `rejection`.

#include "runtime/live/net/http/request_parser.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/core/transport/entity_path.hpp"

#include <boost/beast/http/basic_parser.hpp>
#include <kj/encoding.h>

#include <algorithm>
#include <charconv>

namespace understudy {

namespace {

namespace beast = boost::beast::http;

constexpr std::size_t head_max = 16u << 10;
/// A parsed header or query parameter takes more than 100 bytes, however short its text is.
constexpr unsigned headers_max = 100;
constexpr unsigned parameters_max = 100;
/// The request stores the position of each %2F. Only a key may contain any, and has at most 1 KiB.
constexpr std::size_t encoded_slashes_max = 1024;
/// The limit on the repetitions of all `single_headers`. Any repetition ends the connection.
constexpr unsigned repeated_headers_max = 4;
constexpr std::array single_headers{beast::field::connection, beast::field::content_type,
                                    beast::field::date,       beast::field::keep_alive,
                                    beast::field::location,   beast::field::te,
                                    beast::field::trailer,    beast::field::upgrade};

/// Returns true if `target` is a path or an absolute URL, and its percent-encoding is valid.
bool is_valid_target(std::string_view target) {
  if (!target.starts_with('/') && !target.starts_with("http://")) return false;
  if (target.find('%') == target.npos) return true;
  return !kj::decodeUriComponent(kj::arrayPtr(target.data(), target.size())).hadErrors;
}

bool has_too_many_parameters(std::string_view target) {
  target.remove_prefix(std::min(target.find('?'), target.size()));
  return std::ranges::count(target, '&') >= parameters_max;
}

/// Returns true if decode_target() or a proxy would drop a segment of the path. A proxy that allows
/// /product/tea/ would then also allow /product/tea/../bank, and the key `a//b` would become `a/b`.
/// nginx decodes the path before it removes dot segments, so /bank/x%2F..%2F..%2Ftea would pass
/// too.
bool has_vanishing_segment(std::string_view target) {
  // Skip the scheme and the leading slashes, which may be repeated.
  auto path = target.substr(0, target.find('?'));
  if (path.starts_with("http:")) path.remove_prefix(path.find('/'));
  path.remove_prefix(std::min(path.find_first_not_of('/'), path.size()));
  if (path.find("//") != path.npos) return true;

  // Most paths can have no dot segment, and need no decoding.
  if (path.find_first_of(".%") == path.npos) return false;
  const auto decoded = kj::decodeUriComponent(kj::arrayPtr(path.data(), path.size()));
  const auto segments = '/' + std::string{decoded.begin(), decoded.size()} + '/';
  return segments.find("/./") != segments.npos || segments.find("/../") != segments.npos;
}

/// Returns true if `text` starts with white space and a number that exceeds 64 bits.
bool starts_with_huge_number(std::string_view text, int base) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  std::uint64_t unused = 0;
  return std::from_chars(text.begin(), text.end(), unused, base).ec ==
         std::errc::result_out_of_range;
}

/// Gives Beast only whole lines. Beast itself would not bound the lines of a chunked body, would
/// reject a bare LF in the head, and may notice an invalid request line only after all headers.
class beast_parser final : public request_parser, private beast::basic_parser<true> {
 public:
  beast_parser() {
    header_limit(2 * head_max);  // take_line() applies the real limit.
    // Beast would stop before the header Origin, which the refusal of a large body needs.
    body_limit(UINT64_MAX);
  }

  bool parse_head(std::string_view& input) override {
    if (!has_head) lines_.reserve(std::min(input.size(), usual_request_head_bytes));
    while (!rejection && !has_head && !input.empty()) take_line(input);
    return !rejection && has_head;
  }
  bool parse_body(std::string_view& input) override {
    // Data goes straight to Beast. Everything else is a line: a chunk's size, or a trailer.
    while (!rejection && !is_done() && !input.empty()) {
      if (missing_data_ > 0)
        input.remove_prefix(pass(input));
      else
        take_line(input);
    }
    return !rejection && is_done();
  }

 private:
  using error_code = boost::beast::error_code;
  using text = boost::beast::string_view;

  /// Records why the request is invalid. Only the first reason counts.
  void reject(int status, std::string_view reason) {
    if (rejection) return;
    rejection = http_error(status, reason);
    if (status == 405) rejection->headers.emplace("Allow", "GET, HEAD, POST, DELETE");
  }

  void reject_large_body() { reject(413, "the body exceeds the limit of 1 MiB"); }

  /// Sets the path and the query. Runs only at the end of the head, so that an unfinished head
  /// holds little more than its bytes, and so that a refusal can have the CORS headers.
  void take_target() {
    // Such a path passes all checks below, and decoding it would allocate for each segment.
    if (is_verbatim_path(target_)) {
      request.path = std::move(target_);
      return;
    }

    if (!is_valid_target(target_))
      reject(400, "the URL is malformed");
    else if (has_vanishing_segment(target_))
      reject(400, "the path has an empty or a dot segment; pass such a key as -?key=KEY");
    else if (has_too_many_parameters(target_))
      reject(431, "the URL has more than 100 parameters");
    else if (!rejection && !decode_target(target_.c_str(), request))
      reject(400, "the URL is malformed");
    if (request.encoded_slashes.size() > encoded_slashes_max)
      reject(431, "the path has more than 1,024 encoded slashes");
    if (rejection) request.path = target_;
    std::string{}.swap(target_);
  }

  /// Moves one line, or its beginning, from `input` to `lines_`.
  void take_line(std::string_view& input) {
    const auto size = std::min(input.find('\n'), input.size());
    const bool has_end = size < input.size();
    lines_.append(input.substr(0, size));
    input.remove_prefix(size + (has_end ? 1 : 0));
    auto line = std::string_view{lines_}.substr(line_start_);
    const bool has_cr = line.ends_with('\r');
    if (has_cr) line.remove_suffix(1);

    // Check these two before the line is complete. A TLS client sends no line and waits, and an
    // endless line must not fill the memory.
    const bool starts_with_control =
        !line.empty() && static_cast<unsigned char>(line.front()) <= ' ';
    if (!has_request_line_ && starts_with_control)
      return reject(400, "the request line is not valid HTTP/1.1");
    line_bytes_ += size;
    if (line_bytes_ > head_max)
      return reject(431, "the request line and the headers exceed 16 KiB");
    if (!has_end) return;
    ++line_bytes_;  // The LF.

    // The CR is optional in the head (RFC 9112, 2.2). Proxies disagree about the other lines.
    if (!has_cr && has_head) return reject(400, "a line of a chunked body does not end with CRLF");
    // A leading blank would continue the previous header (obsolete line folding).
    if (line.starts_with(' ') || line.starts_with('\t'))
      return reject(400, "a header is malformed");

    // Skip empty lines before the request line (RFC 9112, 2.2).
    const bool is_empty = line.empty();
    if (is_empty && !has_request_line_) {
      lines_.clear();
      return;
    }

    // End the line with the CRLF that Beast needs. Also drop the blanks with which some clients pad
    // the size of a chunk.
    const auto kept = has_head ? line.find_last_not_of(" \t") + 1 : line.size();
    lines_.resize(line_start_ + kept);
    lines_ += '\r';
    lines_ += '\n';
    end_line(is_empty);
    line_start_ = lines_.size();
  }

  /// Handles the complete line at the end of `lines_`.
  void end_line(bool is_empty) {
    // A chunk's data must end with a CRLF, which Beast reads together with the next line.
    if (is_after_chunk_) {
      is_after_chunk_ = false;
      if (!is_empty) reject(400, "a chunk is longer than its declared size");
      return;
    }

    const bool is_counted = !is_empty && has_request_line_;
    if (is_counted) {
      ++line_count_;
      if (line_count_ > headers_max) return reject(431, "the request has more than 100 headers");
    }

    // Collect the headers until the empty line, and pass them to Beast at once.
    const bool is_in_body = has_head;
    if (is_counted && !is_in_body) return;
    const auto used = pass(lines_);

    // Beast reports a valid request line through on_request_impl().
    if (!has_request_line_) return reject_request_line();
    // Beast would look for the closing quote of a chunk extension in the following lines.
    if (is_empty && is_in_body && !is_done()) reject(400, "a chunk extension is malformed");

    // Free the buffer after the head, and after a long request line, which `target_` holds now.
    lines_.erase(0, used);
    const bool is_oversized = is_empty || used > usual_request_head_bytes;
    if (!is_in_body && is_oversized) lines_.shrink_to_fit();
  }

  /// Passes `bytes` to Beast, and returns how many of them Beast has used.
  std::size_t pass(std::string_view bytes) {
    error_code error;
    const auto used = put(boost::asio::const_buffer{bytes.data(), bytes.size()}, error);

    // reject_request_line() explains an error in the request line.
    const bool has_failed = error && error != beast::error::need_more;
    if (has_failed && has_request_line_) reject_for(error, bytes.substr(used));
    return used;
  }

  /// Explains why Beast has not accepted the first line.
  void reject_request_line() {
    const auto protocol = std::string_view{lines_}.substr(lines_.rfind(' ') + 1);
    const auto spaces = std::ranges::count(lines_, ' ');
    const bool is_other_version = protocol.starts_with("HTTP/") && !protocol.starts_with("HTTP/1.");
    if (spaces >= 2 && is_other_version) return reject(505, "only HTTP/1.1 is supported");

    // A valid line has two spaces, so a further one is most likely in the URL.
    reject(400, spaces > 2 ? "the URL is malformed" : "the request line is not valid HTTP/1.1");
  }

  /// Explains an error of Beast, which has stopped at the start of `rest`.
  void reject_for(error_code error, std::string_view rest) {
    const bool is_bad_chunk = error == beast::error::bad_chunk;
    const bool is_bad_length = error == beast::error::bad_content_length && !has_length_;

    // Beast reports a size that overflows as a syntax error, but such a body is simply too large.
    const bool is_huge_chunk = is_bad_chunk && starts_with_huge_number(rest, 16);
    const bool is_huge_length =
        is_bad_length && starts_with_huge_number(rest.substr(rest.find(':') + 1), 10);
    if (error == beast::error::body_limit || is_huge_chunk || is_huge_length)
      reject_large_body();
    else if (is_bad_chunk || is_bad_length)
      reject(400, "the size of the body or of a chunk is not a number");
    else if (has_head)
      reject(400, "a chunk extension or a trailer is malformed");
    else if (error == beast::error::bad_field || error == beast::error::bad_value ||
             error == beast::error::bad_line_ending)
      reject(400, "a header is malformed");
    else
      reject(400, "the body's length is ambiguous");
  }

  // -- Beast's callbacks. After a rejection, whatever else Beast reports is ignored.

  void on_request_impl(beast::verb method, text name, text target, int version,
                       error_code&) override {
    using enum beast::verb;
    has_request_line_ = true;
    target_.assign(target.data(), target.size());
    is_head = method == head;
    is_http_1_0 = version == 10;
    request.method = is_head ? "GET" : std::string{name.data(), name.size()};

    const bool is_supported =
        method == get || method == head || method == post || method == delete_ || method == options;
    if (!is_supported) reject(405, "only GET, HEAD, POST and DELETE are supported");
  }

  void on_field_impl(beast::field id, text name, text field_value, error_code&) override {
    if (has_head) return;  // A trailer.

    // Join the values of a repeated header with commas (RFC 9110, 5.3), and cookies as RFC 9113
    // does.
    const std::string_view value{field_value.data(), field_value.size()};
    const auto [at, is_new] =
        request.headers.emplace(std::string_view{name.data(), name.size()}, value);
    if (!is_new) at->second.append(id == beast::field::cookie ? "; " : ", ").append(value);

    // Exactly one header may frame the body, or a proxy could see the request end elsewhere.
    const bool is_encoding = id == beast::field::transfer_encoding;
    if (is_encoding || id == beast::field::content_length) {
      const bool is_ambiguous = is_encoding ? is_http_1_0 : value.find(',') != value.npos;
      if (has_length_ || is_ambiguous) reject(400, "the body's length is ambiguous");
      has_length_ = true;
    }

    if (is_encoding && !equals_ignoring_case(value, "chunked"))
      reject(501, "only the chunked transfer encoding is supported");
    if (id == beast::field::content_encoding && !equals_ignoring_case(value, "identity"))
      reject(415, "compressed bodies are not supported");
    if (id == beast::field::expect && beast::token_list{field_value}.exists("100-continue"))
      awaits_continue = !is_http_1_0;

    // The remaining checks concern repeated headers.
    if (is_new) return;
    if (std::ranges::count(single_headers, id) > 0) {
      ++repeated_headers_;
      if (repeated_headers_ > repeated_headers_max) reject(400, "too many headers are repeated");
    }
    // If a proxy appends its header to that of its client, the client must not gain a group.
    if (id == beast::field::host || equals_ignoring_case(at->first, caller_header) ||
        equals_ignoring_case(at->first, groups_header))
      reject(400, "the header " + std::string{name.data(), name.size()} + " is repeated");
  }

  void on_header_impl(error_code&) override {
    has_head = true;
    // A trailer could still change keep_alive().
    allows_keep_alive = keep_alive() && !is_http_1_0 && repeated_headers_ == 0;
    missing_data_ = content_length().value_or(0);
    line_bytes_ = 0;
    line_count_ = 0;

    if (!request.has_method("POST") && (chunked() || missing_data_ > 0))
      reject(400, "this method takes no body; only POST does");
    if (!is_http_1_0 && !request.headers.contains("Host"))  // RFC 9112, 3.2
      reject(400, "the header Host is missing");

    if (missing_data_ > http_body_max) reject_large_body();
    take_target();

    is_watch = request.has_method("GET") && !is_head && is_service_request(request) &&
               names_media_type(request, "Accept", "text/event-stream");
  }

  std::size_t on_body_impl(text data, error_code&) override {
    if (!discards_body) request.body.append(data.data(), data.size());
    awaits_continue = false;
    missing_data_ -= data.size();

    // The limits on lines start anew after data, so a body may have any number of chunks.
    line_bytes_ = 0;
    line_count_ = 0;
    return data.size();
  }

  void on_chunk_header_impl(std::uint64_t size, text, error_code&) override {
    if (size > http_body_max - chunked_bytes_) return reject_large_body();
    chunked_bytes_ += size;
    missing_data_ = size;
    is_after_chunk_ = size > 0;
  }
  std::size_t on_chunk_body_impl(std::uint64_t, text data, error_code& error) override {
    return on_body_impl(data, error);
  }
#if BOOST_VERSION >= 109000
  void on_trailer_field_impl(beast::field, text, text, error_code&) override {}
#endif
  void on_response_impl(int, text, int, error_code&) override {}
  void on_body_init_impl(const boost::optional<std::uint64_t>&, error_code&) override {}
  void on_finish_impl(error_code&) override {}

  std::string target_;          ///< Kept from the request line to the end of the head.
  std::string lines_;           ///< The lines that Beast has yet to use.
  std::size_t line_start_ = 0;  ///< The position of the incomplete line in `lines_`.
  std::size_t line_bytes_ = 0;  ///< Counts the lines since the head's end or the last body data.
  unsigned line_count_ = 0;     ///< Likewise, without the request line and empty lines.
  unsigned repeated_headers_ = 0;
  std::uint64_t missing_data_ = 0;   ///< The bytes still expected for the body or the chunk.
  std::uint64_t chunked_bytes_ = 0;  ///< The sum of the declared sizes of the chunks.
  bool has_request_line_ = false;
  bool has_length_ = false;      ///< True after Content-Length or Transfer-Encoding.
  bool is_after_chunk_ = false;  ///< True if the next line is the CRLF after a chunk's data.
};

}  // namespace

std::unique_ptr<request_parser> request_parser::create() {
  return std::make_unique<beast_parser>();
}

}  // namespace understudy
