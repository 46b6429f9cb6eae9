#pragma once
/// Parses one HTTP request with Boost.Beast's parser. The module performs no I/O, and the result
/// does not depend on how the input is split into reads.
///
/// The module adds the limits: 16 KiB for the request line and at most 100 headers, and
/// http_body_max for the body. An unfinished request must hold little more than the bytes that it
/// has sent, so whatever grows by decoding is limited in number, such as the query parameters.
///
/// Only POST may have a body. A probe needs no login, and could otherwise keep its connection open
/// by sending a body slowly.
///
/// The module also rejects what Beast 1.74 accepts although a proxy may read it differently
/// (request smuggling; RFC 9112, 11.2): folded lines, a repeated Content-Length, any
/// Transfer-Encoding except "chunked", chunks in HTTP/1.0, and a bare LF in a chunk extension.

#include "runtime/core/transport/message.hpp"

#include <memory>

namespace understudy {

/// Few requests have a larger head than this.
constexpr std::size_t usual_request_head_bytes = 1u << 10;

/// Has what the parser has read so far. The implementation is hidden, because Beast's headers are
/// expensive to compile.
struct request_parser {
  static std::unique_ptr<request_parser> create();
  virtual ~request_parser() = default;

  /// Parses `input` up to the end of the headers, and removes the parsed bytes from `input`.
  /// Returns true once the headers are complete and valid.
  virtual bool parse_head(std::string_view& input) = 0;
  /// Like parse_head(), up to the end of the request. Pipelined requests remain in `input`.
  virtual bool parse_body(std::string_view& input) = 0;

  /// HEAD becomes GET. Chunk extensions and trailers are dropped.
  http_request request;
  bool has_head = false;
  bool is_head = false;
  bool is_watch = false;  ///< True for a GET that asks a service for server-sent events.
  bool is_http_1_0 = false;
  bool allows_keep_alive = false;
  bool awaits_continue = false;  ///< The client expects "100 Continue", and has sent no body yet.
  bool discards_body = false;    ///< The owner may set this to drop the rest of the body.
  /// Set if the request is invalid. The parser then takes no further input.
  std::optional<http_response> rejection;
};

}  // namespace understudy
