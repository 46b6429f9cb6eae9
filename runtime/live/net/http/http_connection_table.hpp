#pragma once
/// Tracks the phase and the request bodies of all connections of an http_server, and enforces the
/// limits that http_server.hpp lists. Used only inside this folder.
///
/// All socket threads share one table under one mutex. With a table for each thread, a user's share
/// would depend on the threads that the user's connections happen to get, and the oldest connection
/// of one thread would be closed before the idle flood on another thread. Each function checks a
/// limit and takes the room in one step.
///
/// Any thread may select a connection as a victim. The connection is then `closed` at once, and
/// stays in the table until its own thread has released the socket.

#include "runtime/core/transport/message.hpp"
#include "runtime/node/limits/connection_limits.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <array>
#include <functional>
#include <list>
#include <mutex>

namespace understudy {

/// Returns the rejection of a request that exceeds a limit.
http_response overloaded_response(const std::string& text);
/// Logs that a client of `user` was closed, because `holders` have exceeded `limit` bytes.
void log_eviction(const node_context* node, log_limiter& logged, const std::string& user,
                  const char* holders, std::size_t limit);

/// The connections of one server. Thread-safe.
class http_connection_table {
  struct entry;

 public:
  /// The phases of a connection. At a limit, `reading` connections are closed before `responding`
  /// connections. An idle connection counts as `reading`. A connection counts as `unauthenticated`
  /// until the client logs in, also during a probe. If the node has no users, a connection is
  /// `fresh` until the head of its first request has arrived. `streaming` connections have a limit
  /// of their own.
  enum phase { unauthenticated, fresh, reading, responding, waiting, streaming, closed };
  /// Identifies a connection from add() until remove().
  using handle = std::list<entry>::iterator;

  /// `node` may be null, and must otherwise outlive the table.
  explicit http_connection_table(const node_context* node);

  /// Adds a connection, which is `unauthenticated` or `fresh`. The table calls `closer` at most
  /// once, on any thread and with the mutex held, to have the connection closed.
  handle add(std::function<void()> closer, phase state);
  void remove(handle connection);
  /// Records the activity of `connection`, which holds no body any more, and closes other
  /// connections if a limit is exceeded.
  void update(handle connection, phase state);
  /// Closes up to `limit` connections that are idle or reading, the least recently active first.
  void close_idle(std::size_t limit);

  /// Counts the memory for `bytes` of input if `connection` has no login. Beyond the budget, closes
  /// the least recently active connections without a login.
  void count_input(handle connection, std::size_t bytes);
  /// Counts `connection` against the share of the user `name`. Returns the response if the share is
  /// used up.
  std::optional<http_response> claim_share(handle connection, const std::string& name,
                                           user_role role);

  /// Counts the part of the body of `request` that `connection` has read since `started_at`. If the
  /// part finds no room, stops counting it, and returns the response. Each body must leave as much
  /// of body_limit() free as the body takes, so large bodies cannot lock out smaller ones. Makes
  /// room by closing the connections whose upload has lasted since before `stale_at`, and then the
  /// uploads of a user who holds more than the user of `connection`.
  std::optional<http_response> admit_body(handle connection, phase state,
                                          const http_request& request, time_point started_at,
                                          time_point stale_at);

  /// Enters the phase `state` for the time that `request` spends in the handler. Returns the
  /// response if too many requests wait. Service requests leave room for probes, and for the
  /// requests with which an operator finds the cause.
  std::optional<http_response> admit_request(handle connection, const http_request& request,
                                             phase state);
  /// Returns true if `connection` is one of so many waiting connections that it should make room.
  bool is_crowding_out_requests(handle connection) const;
  /// Enters the phase `streaming`, and counts against the user's share of the streams instead of
  /// the connections. Returns the response if there is no room.
  std::optional<http_response> admit_stream(handle connection);

  std::size_t count(phase state) const;
  /// Returns true if any connection waits for a handler, or is sending a response or a stream.
  bool has_responses_in_progress() const;
  std::size_t connections_max() const { return connections_max_; }

 private:
  struct entry {
    std::function<void()> closer;
    phase state = reading;
    time_point request_started_at = {};
    std::size_t bytes = 0;               ///< The size of the request's body.
    std::size_t bytes_before_login = 0;  ///< The estimated memory, while `unauthenticated`.
    user_shares::ticket share = {};      ///< Null before a login, and if the node has no users.
    user_role role = user_role::none;    ///< The role of the user of `share`.
  };

  // The callers of these functions hold the mutex.
  /// Returns the number of open connections, without the streams.
  std::size_t size() const;
  std::size_t share_max() const { return user_connections_max(*account_, idle_bytes_); }
  /// Applies share_max() to `usual` connections if the node has no users, and thus no shares.
  std::size_t fit_to_account(handle connection, std::size_t usual) const;
  /// Operators get up to twice as much, so that clients cannot hold up a restore. A client's
  /// largest body of 1 MiB, which needs twice its size, fits even while other buffers hold the
  /// whole pool.
  std::size_t body_limit(const http_request& request) const;
  std::optional<http_response> take_share(user_shares& shares, handle connection,
                                          const std::string& name, user_role role);
  void grow_before_login(handle connection, std::size_t bytes);
  void make_room_within_share();
  void move(handle connection, phase state, std::size_t bytes);
  void move_and_shed(handle connection, phase state, std::size_t bytes);
  void close(handle connection);
  void close_reading(std::size_t limit);
  /// Closes `connection`, because `holders` have exceeded `limit` bytes.
  void evict(handle connection, const char* holders, std::size_t limit);
  /// Returns false unless another user has more than twice the uploads of the user of `connection`.
  bool evict_upload_of_other_user(handle connection, std::size_t limit);
  static std::string_view user_of(const entry& connection);

  const node_context* const node_;  ///< May be null.
  const std::shared_ptr<memory_account> account_ = memory_account_of(node_);
  const std::size_t idle_bytes_;  ///< The memory of one connection without input and output.
  const std::size_t connections_max_;
  const std::size_t streams_max_;

  mutable std::mutex mutex_;  ///< Guards the members below, and the entries.
  memory_claim idle_memory_{account_, memory_use::connections};
  memory_claim login_memory_{account_, memory_use::http_logins};
  memory_claim body_memory_{account_, memory_use::http_bodies};
  user_shares connection_shares_{connections_max_, "HTTP connections"};
  user_shares stream_shares_{streams_max_, "watches"};
  log_limiter logged_;
  /// By phase, the least recently active first.
  std::array<std::list<entry>, closed + 1> entries_;
};

}  // namespace understudy
