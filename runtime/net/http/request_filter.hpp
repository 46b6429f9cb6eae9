#pragma once
/// Checks the bytes of HTTP requests before KJ's server parses the requests. The module performs no
/// I/O.
///
/// KJ's parser ignores the HTTP version, and accepts input that enables request smuggling (RFC
/// 9112, 11.2): folded headers, Content-Length together with Transfer-Encoding, signed lengths, and
/// chunk sizes that overflow. The filter rejects such a request as early as possible, and also
/// enforces the size limits: 16 KiB for the request line and at most 100 headers, and http_body_max
/// for the body. The filter removes chunk extensions and trailers, which KJ does not support.
///
/// The filter passes on one request at a time. Pipelined input waits for start_next_request().

#include "runtime/net/http/message.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace understudy {

class request_filter {
 public:
  /// Checks the next piece of input, which may have any size.
  void feed(std::string_view bytes);
  /// Moves checked bytes to `buffer` and returns their number. Returns 0 if there are none.
  std::size_t take(std::span<char> buffer);
  /// Continues with the next request. Requires is_complete(), and that take() has returned 0.
  void start_next_request();

  /// Returns the error response if the request is invalid. The filter then ignores further input.
  const std::optional<http_response>& rejection() const { return rejection_; }
  bool has_started() const { return request_.lines_size > 0 || !input_.empty() || is_in_body(); }
  /// Returns true once the headers have ended.
  bool is_in_body() const { return request_.next > part::header; }
  bool is_complete() const { return request_.next == part::end; }
  /// Returns true if the request has a body of which no byte has arrived yet.
  bool awaits_body() const { return !is_complete() && request_.body_size == 0; }
  bool is_http_1_0() const { return request_.is_http_1_0; }
  /// Returns false if the connection must close after this request.
  bool allows_keep_alive() const { return !is_http_1_0() && request_.repeated_headers == 0; }

 private:
  enum class part { request_line, header, body, chunk_size, chunk, chunk_end, trailer, end };
  struct request_state {
    part next = part::request_line;
    bool is_http_1_0 = false;
    bool is_chunked = false;
    std::optional<std::size_t> content_length;
    unsigned seen_headers = 0;  ///< A bit for each header in kj_header_table() that has occurred.
    bool has_caller_header = false;
    bool has_groups_header = false;
    unsigned headers = 0;
    unsigned repeated_headers = 0;
    std::size_t lines_size = 0;  ///< The total size of the lines since the last body data.
    std::size_t body_size = 0;
    std::size_t missing = 0;  ///< The number of bytes still expected for the body or chunk.
  };

  /// Checks the next part of the request, and removes the part from `rest`. Returns false if more
  /// input is needed.
  bool step(std::string_view& rest);
  void check_line(std::string_view line);
  void check_request_line(std::string_view line);
  void check_header(std::string_view line);
  void end_headers();
  void check_chunk_size(std::string_view line);
  /// Parses the size of the body or of a chunk. Returns 0 after rejecting the request.
  std::size_t parse_size(std::string_view digits, int base);
  void pass_line(std::string_view line) { output_.append(line).append("\r\n"); }
  void reject(int status, std::string_view text);

  std::string input_;
  std::string output_;
  request_state request_;
  std::optional<http_response> rejection_;
};

}  // namespace understudy
