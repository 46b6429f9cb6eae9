#pragma once
/// Counts the connections of an http_server with their memory, and enforces the limits that
/// http_server.hpp lists. Used only inside this folder.
///
/// One rule makes room: the connection that has been idle longest is closed, provided that it has
/// had time to send a request. If there is none, a new connection waits in the kernel's backlog,
/// and a request gets status 503. A client that connects all its sockets before it writes to any,
/// as an event loop does, thus never displaces its own connections.
///
/// All socket threads share one table under one mutex. With a table for each thread, a user's share
/// would depend on the threads that the user's connections happen to get.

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

/// The connections of one server. Thread-safe. A function that returns an optional response returns
/// nullopt if there is room, and otherwise the response that refuses the request.
class http_connection_table {
  struct entry;

 public:
  enum phase {
    idle,       ///< Waits for the end of a request's head, or for the client to close.
    uploading,  ///< Reads the body of a request.
    busy,       ///< Waits for the handler, or sends the response.
    streaming,  ///< Like `busy`, for a stream or a long poll.
    closed      ///< Is a victim, whose own thread has yet to release the socket.
  };
  /// Identifies a connection from add() until remove().
  using handle = std::list<entry>::iterator;

  /// `node` may be null, and must otherwise outlive the table. A connection is safe during the
  /// first `grace` of each idle time.
  http_connection_table(const node_context* node, duration grace);

  /// Closes an idle connection if room is running out. Returns true if `port` may accept one.
  bool make_room(http_port port);
  /// Adds an idle connection. The table calls `closer` at most once, on any thread and with the
  /// mutex held, to have the connection closed.
  handle add(std::function<void()> closer, bool has_used_grace);
  void remove(handle connection);
  /// Closes up to `limit` connections whose request has not reached a handler.
  void close_idle(std::size_t limit);

  /// Counts `connection` against the share of `holder`, and no longer against any other.
  std::optional<http_response> claim_share(handle connection, const share_holder& holder,
                                           user_role role);
  /// Counts the part of the body that `request` has so far. Makes room by closing the uploads that
  /// have lasted longer than `stale_after`, and then those of a user who holds more.
  std::optional<http_response> admit_body(handle connection, const http_request& request,
                                          duration stale_after);
  /// Enters the phase `busy`.
  std::optional<http_response> admit_request(handle connection, const http_request& request);
  /// Enters the phase `streaming`, and counts against the user's share of the streams too.
  std::optional<http_response> admit_stream(handle connection);
  /// Enters the phase `idle`.
  void end_request(handle connection);

  std::size_t count(phase state) const;

 private:
  struct entry {
    std::function<void()> closer;
    phase state = idle;
    time_point since = {};  ///< When the connection has entered `state`.
    std::size_t body_bytes = 0;
    user_shares::ticket share = {};  ///< Null until the first request, and for a probe.
    user_shares::ticket stream_share = {};
    share_holder holder = {};          ///< Of `share`.
    user_role role = user_role::none;  ///< The role of the user of `share`.
  };

  // The callers of these functions hold the mutex.
  /// Returns the number of open connections.
  std::size_t size() const;
  std::size_t body_limit(const http_request& request) const;
  void move(handle connection, phase state, std::size_t body_bytes = 0);
  void close(handle connection);
  /// Looks only at the connections of `user`, unless that is null. Returns false if all
  /// connections in `state` are within their grace period.
  bool close_oldest(phase state, const std::string* user = nullptr);
  /// Returns false unless another user has more than twice the uploads of the user of `connection`.
  bool evict_upload_of_other_user(handle connection, std::size_t limit);
  static std::string_view user_of(const entry& connection);

  const node_context* const node_;  ///< May be null.
  const std::shared_ptr<memory_account> account_ = memory_account_of(node_);
  const duration grace_;
  const std::size_t idle_bytes_;  ///< The memory of one idle connection.
  const std::size_t connections_max_;

  mutable std::mutex mutex_;  ///< Guards the members below, and the entries.
  memory_claim connection_memory_{account_, memory_use::connections};
  memory_claim body_memory_{account_, memory_use::http_bodies};
  user_shares connection_shares_{connections_max_, "HTTP connections"};
  user_shares stream_shares_;
  log_limiter logged_;
  std::array<std::list<entry>, closed + 1> entries_;  ///< By phase, ordered by `since`.
};

}  // namespace understudy
