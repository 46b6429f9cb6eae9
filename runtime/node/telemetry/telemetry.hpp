#pragma once
/// Records the client requests and the operational events of one node, for the metrics and the
/// dashboard. All member functions are thread-safe, and the memory is bounded.
///
/// A request counts once, at the node where the request entered the cluster, in the wall-clock
/// second in which the request got its outcome. The sum over all nodes is therefore the cluster's
/// count. Internal requests (relays, watches, backups, health checks) do not count.
///
/// A request that stays open counts at its acceptance, but has no latency yet. The node that
/// commits the request's opening, and the node that commits its end, record these two events. The
/// late reply's latency is therefore included even if no client waits for the reply.
///
/// Each call of record() takes a lock, so frontends record a batch at a time through
/// `request_meter`. A reader holds the lock only while copying pointers and the current second.

#include "runtime/node/telemetry/latency_histogram.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/node/telemetry/request_result.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/log_sink.hpp"

#include <compare>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The counts and latencies of a set of requests.
struct request_stats {
  std::array<std::uint64_t, request_result_names.size()> results{};  ///< By request_result.
  latency_histogram latency = {};  ///< The latencies of the answered requests.
  std::uint64_t opened = 0;        ///< The requests of clients that entities have kept open.
  std::uint64_t closed = 0;        ///< The open requests that have ended, whenever they began.

  /// Returns the number of requests with `result`.
  std::uint64_t count(request_result result) const {
    return results[static_cast<std::size_t>(result)];
  }
  /// Returns the number of all requests.
  std::uint64_t total() const;
  /// Returns the number of answered requests. The availability is answered() / total().
  std::uint64_t answered() const;
  /// Returns by how much the number of open requests has grown. These requests are `done`, but not
  /// answered.
  std::uint64_t still_open() const;
  /// Returns true if nothing was counted.
  bool is_empty() const { return total() + opened + closed == 0; }
  /// Adds the counts and latencies of `other`.
  request_stats& operator+=(const request_stats& other);
};

/// Identifies one kind of request.
struct request_label {
  std::string service;  ///< The name of a service or a singleton.
  /// The name of the request type, such as "Deposit", "account.Deposit" for an entity, or "get" for
  /// a Redis command.
  std::string type;

  friend auto operator<=>(const request_label&, const request_label&) = default;
};

/// Contains only labels with at least one request.
using request_table = std::map<request_label, request_stats>;

/// `count` requests with the same series, result and latency.
struct request_sample {
  request_series series;                         ///< The service and the type of the requests.
  request_result result = request_result::done;  ///< How the requests ended.
  duration latency{0};                           ///< The time from the arrival to the outcome.
  std::uint64_t count = 1;                       ///< The number of requests.
  bool is_open = false;  ///< True if the outcome only says that the request is still open.
};

/// A change in the cluster that this node has logged.
struct recorded_event {
  std::uint64_t number = 0;  ///< Starts at 1 with each start of the node, and increases.
  std::int64_t wall_ms = 0;  ///< The node's wall-clock time, in milliseconds since the Unix epoch.
  /// The log field `event`: "leader", "node_suspected", "node_alive", "singleton" (an instance has
  /// started), "takeover" (a node has taken or given up a virtual address or a singleton) or
  /// "lost_writes". Otherwise "restart" for a restarted actor, "error" for a log record with that
  /// severity, or "other".
  std::string kind;
  std::string text;  ///< A sentence. May contain text from users, such as an exception's message.
};

/// Records the requests and events of one node.
class telemetry {
 public:
  /// The length of the per-second history.
  static constexpr std::int64_t history_seconds = 600;
  /// The number of series beyond which new request types count as `other_type`.
  static constexpr std::size_t series_max = 256;
  /// The type name of the requests beyond `series_max`.
  static constexpr std::string_view other_type = "other";
  /// The limit applies per kind, so that a flood of one kind does not displace the other kinds.
  static constexpr std::size_t events_per_kind_max = 100;
  /// The length at which the text of an event is cut.
  static constexpr std::size_t event_bytes_max = 512;

  /// Creates a silent recorder, which has no clock and exports nothing.
  telemetry();
  /// Creates a recorder that also exports the requests to `registry`.
  telemetry(std::shared_ptr<const clock> time, std::shared_ptr<metrics> registry);
  ~telemetry();

  // -- Reading

  /// Returns the wall-clock time at which the node started, in milliseconds since the Unix epoch.
  std::int64_t started_ms() const;
  /// Returns the requests since the node started.
  request_table totals() const;
  /// Returns the requests of the last `history_seconds` by wall-clock second (Unix time), from
  /// `first_second` on. Omits seconds without requests. The current second is still incomplete.
  std::map<std::int64_t, request_table> history(std::int64_t first_second = 0) const;
  /// Returns the retained events whose number is greater than `after`, oldest first.
  std::vector<recorded_event> events(std::uint64_t after = 0) const;
  /// Returns the conflicts between concurrent writes since the node started, by service.
  std::map<std::string, std::uint64_t> conflicts() const;

  // -- Recording

  /// Returns the series with the given names, and creates the series on first use. The names must
  /// come from the program, never from a client.
  request_series series(std::string_view service, std::string_view type = other_type);
  /// Creates the series `type` for the requests whose body has the Cap'n Proto type `type_id`.
  void name_type(std::string_view service, std::uint64_t type_id, std::string_view type);
  /// Returns the series that name_type() has created, or else the service's `other_type`.
  /// Returns none if the service has no series, so both arguments may come from a client.
  request_series series_of_type(std::string_view service, std::uint64_t type_id);
  /// Returns the type name of the series that series_of_type() returns, or else `other_type`.
  std::string type_name(std::string_view service, std::uint64_t type_id);

  /// Counts requests that have got their outcome now. Ignores samples without a series.
  void record(std::span<const request_sample> samples);
  /// Counts a client's request that an entity has kept open.
  void record_opening(request_series series);
  /// Counts the end of a client's request that was open for `latency`.
  void record_late_reply(request_series series, duration latency);
  /// Counts one conflict between concurrent writes to a record of `service`.
  void record_conflict(const std::string& service);
  /// Appends an event. Truncates `text` to `event_bytes_max`.
  void record_event(std::string_view kind, std::string_view text);
  /// Returns true at most once in ten seconds for each `handler`.
  bool may_log_handler_error(const std::string& handler, time_point now);

 private:
  struct impl;
  std::unique_ptr<impl> impl_;
};

/// Returns a sink that forwards all log records to `next`, and passes the events, the errors and
/// the restarts of actors to `recorder`.
std::shared_ptr<log_sink> make_recording_sink(std::shared_ptr<log_sink> next,
                                              std::shared_ptr<telemetry> recorder);

}  // namespace understudy
