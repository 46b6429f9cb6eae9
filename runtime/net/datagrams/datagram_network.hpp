#pragma once
/// The network port over UDP, for what is small, repeated anyway and must not wait: heartbeats. One
/// or more paths: every frame goes over each, so that one cable or switch may fail; what
/// arrives twice must be harmless to its receivers.
///
/// One socket per path; a thread receives and delivers to the node's directory. A datagram counts
/// only when it comes from the configured address of the node that it names, with the wire's
/// checksum, and is one whole frame. The kernel's "port unreachable" is passed on: that machine
/// lives, and no process listens there. Each second a greeting goes ahead: from a node that belongs
/// to another cluster, by name or id, nothing is delivered. Errors: open() says which address
/// cannot be used. Thread-safe.

#include <understudy/config.hpp>

#include "runtime/net/socket.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/network.hpp"

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <sys/socket.h>
#include <thread>
#include <vector>

namespace understudy {

/// A network that joins the nodes; those that have no address on it are reached over others.
struct datagram_path {
  endpoint local;
  std::map<node_id, endpoint> peers;
};

class datagram_network final : public network {
 public:
  static constexpr std::size_t datagram_max = 1400;
  using refused_callback = std::function<void(node_id)>;

  static result<std::shared_ptr<datagram_network>> open(const std::vector<datagram_path>& paths);
  ~datagram_network() override;

  /// Begins to deliver, to actors of this node. `refused` is called on the receiving thread.
  void start(const node_ptr& node, refused_callback on_refused);
  /// Ends delivering: what this holds of the node is let go.
  void stop();

  errc send(node_id to, const frame& f) override;

 private:
  struct target {
    sockaddr_storage socket_address{};
    socklen_t size = 0;
    endpoint address;
    std::optional<time_point> hello_sent_at = {};  ///< guarded by greeting_
    // for the receiving thread
    bool is_foreign = false;
    bool wrong_address_logged = false;
  };
  struct path {
    owned_socket socket;
    endpoint local;
    std::map<node_id, target> peers;
  };

  datagram_network() = default;
  status add(const datagram_path& from);
  void send_hello(const path& route, node_id to, target& destination);
  static bool send_over(const path& route, const target& destination, const frame& f);
  void run();
  void receive(path& from);
  void read_errors(const path& from);
  void deliver(path& from, std::span<const std::byte> datagram, const sockaddr_storage& source);
  void on_hello(const frame& hello, node_id source, target& from);
  void on_hello_from_unknown_address(const frame& hello, path& route,
                                     const sockaddr_storage& source);
  void report_foreign_node(node_id node, const std::string& from, const std::string& reason,
                           bool should_log);
  static node_id sender_of(const path& from, const sockaddr_storage& source);

  std::vector<path> paths_;
  std::mutex hello_mutex_;
  owned_socket wakeup_;
  node_ptr node_;
  refused_callback on_refused_;
  std::thread thread_;
};

}  // namespace understudy
