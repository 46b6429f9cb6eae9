#pragma once
/// Serves one listening address for any protocol: accepts connections, limits their number and
/// their memory, and disconnects the clients that do not read. The same code runs in the simulator.
///
/// An actor on the event loop owns the server, runs the server's tasks, and destroys the server in
/// on_exit(). No timer runs while all sockets are idle.

#include "runtime/node/context.hpp"
#include "runtime/node/sockets/accepted_socket.hpp"

namespace understudy {

class socket_server {
 public:
  struct options {
    sockets::options listening;
    std::size_t idle_bytes;    ///< The memory of an idle connection, with the user's part.
    std::string refusal = {};  ///< The bytes for a client that exceeds the limit on connections.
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
  void stop_listening();
  /// Returns the number of sockets that are not closed yet.
  std::size_t size() const;
};

}  // namespace understudy
