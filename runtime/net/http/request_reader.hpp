#pragma once
/// Reads one HTTP request from pieces of any size: rules, no sockets.
///
/// What it refuses it refuses with a status and a text, as soon as that is known: a head (request
/// line and headers) of more than 16 KiB, a body beyond http_body_max, chunked or not, a length
/// that is none or that comes twice, an encoding that it does not know, an HTTP/2 preface. A
/// request that names no length has no body (RFC 9112, 6.3). Neither forms nor ranges nor
/// compressed bodies are looked into: a body is handed on as it came.

#include "runtime/net/http/message.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

class request_reader {
 public:
  enum class state { reading, complete, rejected };

  /// Takes the next bytes. What comes after a whole request is ignored.
  state feed(std::string_view bytes);

  /// Whole: to be taken once.
  http_request& request() { return request_; }
  /// Whole: it was HEAD, which `request` calls GET; the answer has no body.
  bool is_head() const { return head_only_; }
  /// Refused: why.
  const http_response& rejection() const { return rejection_; }

  /// Whether anything has come.
  bool has_started() const { return started_; }
  /// True once, when the client waits to be told that it may send the body.
  bool should_send_continue();
  /// Of the body, so far.
  std::size_t body_size() const { return request_.body.size(); }

 private:
  enum class part { request_line, headers, body, chunk_size, chunk, chunk_end, trailers, end };

  /// False: more bytes are needed.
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
  std::size_t at_ = 0;          ///< what is before it in `bytes_` has been read
  std::size_t lines_size_ = 0;  ///< of the lines read since the last body
  std::size_t missing_ = 0;     ///< of the body or chunk
  bool started_ = false;
  bool old_ = false;  ///< HTTP/1.0
  bool head_only_ = false;
  bool invites_ = false;
  bool rejected_ = false;
  std::string url_host_;  ///< of a URL that has one
  http_request request_;
  http_response rejection_;
};

}  // namespace understudy
