#pragma once
/// Emulates a network of racks on one machine with Linux network namespaces, so that `lab compare
/// --real` can inject network partitions. Requires root.
///
/// Each rack has one host for a node and one host for clients, connected by a bridge. The uplink
/// from the bridge to the other racks can be disconnected. Each host is an anonymous namespace,
/// which the kernel removes when this process and all child processes have exited, even after a
/// crash.
///
/// Failures throw std::runtime_error with a one-line message.

#include "runtime/posix/socket.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::compare {

class netns_topology {
 public:
  explicit netns_topology(std::size_t racks);

  /// Returns true if the process runs as root and the `ip` and `nft` tools are installed.
  static bool is_supported();

  /// Returns the IP address of the node in `rack`.
  static std::string address(std::size_t rack) { return "10.79.0." + std::to_string(rack + 1); }
  /// Disconnects `rack` from all other racks, in both directions.
  void partition(std::size_t rack) const;
  /// Drops all packets from `rack` to other racks. Packets to `rack` are still delivered.
  void drop_outgoing(std::size_t rack) const;
  /// Disconnects the node in `rack` from all hosts, including the rack's clients, as in a power
  /// loss.
  void unplug(std::size_t rack) const;
  /// Reconnects `rack` and the rack's node to the emulated network, which undoes partition() and
  /// unplug(). Also ends the one-way packet loss of drop_outgoing() for all racks.
  void heal(std::size_t rack) const;

  enum class host { node, clients };
  /// RAII guard that moves the calling thread into the namespace of one host. Sockets and processes
  /// that the thread creates during the guard's lifetime belong to that host.
  class scope {
   public:
    scope(const netns_topology& topology, std::size_t rack, host host_kind);
    ~scope();
    scope(const scope&) = delete;
    scope& operator=(const scope&) = delete;

   private:
    friend netns_topology;
    scope(int namespace_fd, int original);
    int original_namespace_;
  };

 private:
  struct rack {
    owned_socket node;
    owned_socket clients;
  };

  owned_socket create_namespace() const;
  void run_in(const owned_socket& namespace_fd, const std::string& command) const;
  void connect_host(const owned_socket& namespace_fd, const std::string& rack,
                    const std::string& address) const;
  void add_rack(std::size_t number);

  owned_socket original_namespace_;
  /// The file descriptor of the network namespace that acts as the switch. That namespace contains
  /// the bridge of each rack and the bridge that connects the racks.
  owned_socket switch_namespace_;
  std::vector<rack> racks_;
};

}  // namespace understudy::compare
