#pragma once
/// Pure functions that interpret the responses of the HTTP API (docs/reference/commands.md).

#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/transport/message.hpp"

#include <capnp/message.h>
#include <capnp/schema.h>

#include <optional>
#include <string>
#include <string_view>

namespace understudy::outside {

/// The size of the largest response body or event that the client accepts.
constexpr std::size_t response_bytes_max = 32u << 20;

/// Checks the message `bytes`, and returns a copy with the fields that `schema` knows. For nullopt,
/// which stands for an absent entity, returns a message with a null root.
result<std::string> decode_message(std::optional<std::string_view> bytes,
                                   capnp::StructSchema schema);

/// The result of one attempt at one node.
struct attempt_result {
  call_outcome outcome;
  bool is_retryable = false;  ///< True if another node or a later attempt may succeed.
};

/// Returns a rejection that no retry can change.
attempt_result final_rejection(message::Reason reason, std::string text);
/// Interprets a response that reports a failure. The outcome is unknown unless the response proves
/// that this attempt was not executed.
attempt_result interpret_failure(const http_response& response);
/// Interprets the response to a call whose reply has the type `reply`.
attempt_result interpret_response(const http_response& response, capnp::StructSchema reply);

struct server_event {
  std::string name;  ///< Empty for the default event type.
  std::string data;
  std::optional<std::string> id = {};  ///< The cursor of a stream.
};

/// Splits a stream of server-sent events (HTML Standard, 9.2) whose lines end with LF or CRLF.
class event_parser {
 public:
  /// Returns the events that `bytes` completes, or nullopt if an event exceeds response_bytes_max.
  std::optional<std::vector<server_event>> parse(std::string_view bytes);

 private:
  void finish_line(std::string_view line, std::vector<server_event>& events);

  std::string line_;
  server_event event_;
};

}  // namespace understudy::outside
