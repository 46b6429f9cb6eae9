#pragma once
/// The spans of distributed tracing, in the data model of OpenTelemetry. A program that has its own
/// OpenTelemetry SDK takes the spans through `app::on_span`. docs/reference/tracing.md lists the
/// spans and their attributes.

#include "runtime/core/shared_function.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <variant>

namespace understudy {

/// The relation of a span to its parent and its children. The values are those of OTLP.
enum class span_kind : unsigned char {
  internal = 1,  ///< A step, an undo, an open request, a timer, or an attempt of an effect.
  server = 2,    ///< A client's call, at the node that has received the call.
  client = 3,    ///< An HTTP request of an effect.
  consumer = 5,  ///< The delivery and the handler of a message or an answer.
};

/// One operation of a trace that has ended. A span contains no field of a request, a reply or a
/// state, and no text of an error.
struct span {
  std::string trace_id;   ///< The id of the trace: 32 hexadecimal digits.
  std::string span_id;    ///< The id of this span: 16 hexadecimal digits.
  std::string parent_id;  ///< The `span_id` of the parent, or empty for the root of a trace.
  std::string name;       ///< For example "order.Place" or "order step charge". Contains no key.
  span_kind kind = span_kind::internal;  ///< The role of the operation.
  std::int64_t start_ns = 0;             ///< The start, in nanoseconds since the Unix epoch.
  std::int64_t end_ns = 0;               ///< The end, which is not before the start.
  bool is_error = false;                 ///< True if the operation has not succeeded.
  /// The attributes by name, such as "understudy.entity.key".
  std::map<std::string, std::variant<std::string, std::int64_t>> attributes = {};
  /// For the first span of a periodic timer's trace: the trace that has set the timer. Otherwise
  /// empty.
  std::string linked_trace_id = {};
  std::string linked_span_id = {};  ///< The span in `linked_trace_id` that has set the timer.
};

/// Receives each span of a node at most once. Runs on the node's event loop, and therefore must not
/// block. If the hook throws, the span counts as dropped.
using span_hook = shared_function<void(const span&)>;

}  // namespace understudy
