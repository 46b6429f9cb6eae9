#pragma once
/// Racks on this machine: in each a host for a node and one for clients, joined by a switch, whose
/// cable to the other racks can be cut. Root only.
///
/// Hosts are network namespaces without a name: the kernel removes them when this process and those
/// that it started there have ended, however they do.
/// Errors: std::runtime_error, one line for a person.

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::compare {

class netns_topology {
 public:
  explicit netns_topology(std::size_t racks);
  ~netns_topology();
  netns_topology(const netns_topology&) = delete;
  netns_topology& operator=(const netns_topology&) = delete;

  static bool is_supported();

  /// Of a rack's node.
  static std::string address(std::size_t rack) { return "10.79.0." + std::to_string(rack + 1); }
  void partition(std::size_t rack) const;
  /// What the rack sends to others is lost, and it hears them.
  void drop_outgoing(std::size_t rack) const;
  /// The rack's node is gone for everybody, its own clients included: as without power.
  void unplug(std::size_t rack) const;
  /// Undoes all of this, and silence() for every rack.
  void heal(std::size_t rack) const;

  enum class host { node, clients };
  /// While it lives, this thread makes its sockets and processes on that host.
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
    int node;
    int clients;
  };

  int create_namespace() const;
  void run_in(int namespace_fd, const std::string& command) const;
  void connect_host(int namespace_fd, const std::string& rack, const std::string& address) const;
  void add_rack(std::size_t number);

  int original_namespace_;
  int switch_namespace_;  ///< where the racks' switches are, and the one between them
  std::vector<rack> racks_;
};

}  // namespace understudy::compare
