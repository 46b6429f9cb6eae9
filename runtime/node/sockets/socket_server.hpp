#pragma once
/// Serves one listening address for any protocol: accepts connections, limits their number and
/// their memory, and disconnects the clients that do not read. The same code runs in the simulator.
///
/// An actor on the event loop owns the server, runs the server's tasks, and destroys the server in
/// on_exit(). No timer visits an idle socket.

#include "runtime/core/timer.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/connection_limits.hpp"
#include "runtime/node/sockets/accepted_socket.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <map>
#include <set>

namespace understudy {

class socket_server {
 public:
  struct options {
    sockets::options listening;
    std::size_t idle_bytes;    ///< The memory of an idle connection without TLS, with its user.
    std::string refusal = {};  ///< The bytes for a client that exceeds the limit on connections.
    /// A client with more unsent bytes is disconnected after reading nothing for one second, and
    /// at once above four times the limit.
    std::size_t output_bytes_max = 64u << 20;
    /// Bounds the buffers of all sockets together. The memory account may lower the bound.
    std::size_t buffer_bytes_max = SIZE_MAX;
  };

  /// The rules that a protocol with logins replaces. They run outside any actor.
  struct overrides {
    /// Returns true to accept one more client. By default, each host counts as a user, and has a
    /// share of the connections (see user_shares).
    std::function<bool()> make_room = {};
    /// Frees unused buffers, before the server looks for the largest ones.
    std::function<void()> shrink = [] {};
    /// Disconnects a client whose buffers are too large, and frees them. By default, the server
    /// aborts the socket as soon as any buffer grows beyond the limit. If this function is set, the
    /// protocol must call enforce_memory_budget() after it has written.
    std::function<void(accepted_socket&, const std::string& reason)> evict = {};
  };

  /// Opens `address` through the node's `sockets` port. Thread-safe.
  static result<std::unique_ptr<socket_server>> open(node_ptr node, const endpoint& address,
                                                     options settings);
  /// Closes all sockets, without calling `on_change`.
  ~socket_server();

  /// Starts to accept connections. `owner` must run the tasks that it receives. `on_accepted` runs
  /// outside any actor, and must set the socket's `on_change`.
  void start(const caf::actor& owner,
             std::function<void(std::shared_ptr<accepted_socket>)> on_accepted);
  /// Stops accepting. The open sockets stay open.
  void stop_listening() { listener_->stop(); }
  /// Evicts the largest holders if buffer_bytes() exceeds its limit.
  void enforce_memory_budget();
  /// Logs the event PROTOCOL_`event` about the client `peer`. Logs each reason once in ten minutes
  /// for each host, because anybody can cause a disconnect.
  void log(const std::string& peer, const std::string& event, const std::string& reason);

  std::uint16_t port() const { return listener_->port; }
  /// Returns the number of sockets that are not closed yet.
  std::size_t size() const { return sockets_.size(); }
  /// Returns the number of sockets that the options, the memory and the open files allow.
  std::size_t size_max() const { return listener_->connections_max; }
  /// Returns the number of sockets that the memory account allows one user now.
  std::size_t share_max() const;
  /// Returns the memory for unsent bytes and of accepted_socket::hold().
  std::size_t buffer_bytes() const { return buffer_memory_.bytes(); }
  std::size_t buffer_bytes_max() const;
  /// Returns the memory of the clients that must still log in. The protocol enforces the limit.
  const memory_claim& login_memory() const { return login_memory_; }

  overrides rules;

 private:
  friend class accepted_socket;

  socket_server(node_ptr node, options settings, std::unique_ptr<stream_listener> listener);
  void accept(std::unique_ptr<byte_stream> stream);
  void refuse(byte_stream& stream);
  void remove(accepted_socket& socket);
  void report_eviction(const accepted_socket& socket, const std::string& reason);
  void account(accepted_socket& socket);
  void watch(const accepted_socket& socket);
  void schedule_tick();
  void after(duration delay, std::function<void()> work);

  const node_ptr node_;
  const options options_;
  const std::unique_ptr<stream_listener> listener_;
  caf::actor_addr owner_;
  std::function<void(std::shared_ptr<accepted_socket>)> on_accepted_;
  user_shares host_shares_;
  std::map<std::uint64_t, std::shared_ptr<accepted_socket>> sockets_;
  std::set<std::uint64_t> watched_;  ///< The sockets that have unsent bytes or linger.
  std::uint64_t last_id_ = 0;
  timer tick_timer_;
  memory_claim idle_memory_{node_.get(), memory_use::connections};
  memory_claim buffer_memory_{node_.get(), memory_use::frontend_buffers};
  memory_claim login_memory_{node_.get(), memory_use::frontend_logins};
  log_limiter logged_;
  metrics::gauge connections_;
  metrics::counter refusals_;
  metrics::counter evictions_;
  /// Tells the pending tasks whether the server still exists.
  const std::shared_ptr<void> lifetime_ = std::make_shared<bool>();
};

}  // namespace understudy
