#pragma once
/// Parses one HTTP request incrementally, from input chunks of any size. The module performs no
/// I/O.
///
/// The parser rejects a request as early as possible, with a status code and a message, if:
/// - the request line and headers exceed 16 KiB,
/// - the body, chunked or not, exceeds http_body_max,
/// - the body length is invalid or given twice,
/// - the transfer encoding is unknown, or
/// - the input is an HTTP/2 preface.
///
/// A request that specifies no length has no body (RFC 9112, 6.3). The body is passed on unchanged:
/// the parser does not interpret forms, ranges or compression.

#include "runtime/net/http/message.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

class request_reader {
 public:
  enum class state { reading, complete, rejected };

  /// Parses the next chunk of input. Ignores bytes that follow a complete request.
  state feed(std::string_view bytes);

  /// Returns the parsed request, which the caller may move from. Requires the state `complete`.
  http_request& request() { return request_; }
  /// Returns true if the completed request used the method HEAD, so the response must have no body.
  /// request() reports such a request as GET.
  bool is_head() const { return head_only_; }
  /// Returns the error response for the request. Requires the state `rejected`.
  const http_response& rejection() const { return rejection_; }

  /// Returns true if any input has arrived.
  bool has_started() const { return started_; }
  /// Returns true, only once, if the client waits for "100 Continue" before sending the body.
  bool should_send_continue();
  /// Returns the number of body bytes received so far.
  std::size_t body_size() const { return request_.body.size(); }

 private:
  enum class part { request_line, headers, body, chunk_size, chunk, chunk_end, trailers, end };

  /// Parses the next part of the request. Returns false if more input is needed.
  bool step();
  std::optional<std::string> line();
  void reject(int status, std::string_view text);
  void read_request_line(std::string_view text);
  void read_target(std::string_view target);
  void end_headers();
  void read_chunk_size(std::string_view text);
  bool fill_body(part next);

  part part_ = part::request_line;
  std::string bytes_;
  std::size_t at_ = 0;          ///< The offset of the first unparsed byte in `bytes_`.
  std::size_t lines_size_ = 0;  ///< The total size of the lines parsed since the last body data.
  std::size_t missing_ = 0;     ///< The number of bytes still expected for the body or chunk.
  bool started_ = false;
  bool old_ = false;  ///< True if the request uses HTTP/1.0.
  bool head_only_ = false;
  bool invites_ = false;
  bool rejected_ = false;
  std::string url_host_;  ///< The host in the request URL, if the URL is absolute.
  http_request request_;
  http_response rejection_;
};

}  // namespace understudy
