#pragma once
/// Identifies one span of a sampled trace (W3C Trace Context, level 1), and converts that identity
/// to and from the header `traceparent` and the bytes in requests and stored records. Work that is
/// not sampled has the empty context, which is neither stored nor sent.

#include <understudy/span.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

struct trace_context {
  /// The depth at which a trace ends, so that an endless chain of messages or a flow that starts
  /// itself again makes no endless trace. A child flow takes three levels.
  static constexpr std::uint8_t depth_max = 64;

  std::uint64_t trace_high = 0;
  std::uint64_t trace_low = 0;
  std::uint64_t span = 0;  ///< 0 stands for the absent parent of a trace's root.
  std::uint8_t depth = 0;  ///< The number of levels since the trace entered the cluster.
  /// True in a periodic timer, whose handler starts a new trace with a link to this span.
  bool is_link = false;

  /// Returns false for the empty context.
  explicit operator bool() const { return (trace_high | trace_low) != 0; }

  /// Returns the context of the child span that `name` tells from its siblings, or the empty
  /// context at `depth_max`. Each node computes the same id, so a span can outlast its first
  /// leader.
  trace_context child(std::string_view name) const;
  /// Returns the same span with one more level counted, or the empty context at `depth_max`.
  trace_context deeper() const;

  /// Returns the trace's id as 32 hexadecimal digits.
  std::string trace_id() const;
  /// Returns the span's id as 16 hexadecimal digits, or an empty string if `span` is 0.
  std::string span_id() const;
  /// Returns the value of the header `traceparent`.
  std::string traceparent() const;
  std::string encode() const;
  /// Returns the empty context unless `bytes` is a result of encode().
  static trace_context decode(std::string_view bytes);
};

/// The content of a valid header `traceparent`.
struct remote_parent {
  trace_context context;
  bool is_sampled = false;
};

/// Returns nullopt if `text` is invalid. Of a later version than 00, reads the known fields.
std::optional<remote_parent> parse_traceparent(std::string_view text);

/// Returns the span `own`, without its times. `work` and `outcome` become the attributes
/// `understudy.work` and `understudy.outcome`. Any outcome but "done" and "accepted" is an error.
span make_span(const trace_context& own, const trace_context& parent, std::string name,
               std::string_view work, std::string_view outcome);

/// Estimates the bytes of memory that `finished` takes.
std::size_t footprint_of(const span& finished);

}  // namespace understudy
