#pragma once
/// Linux network namespaces connected by a bridge, for tests that need real interfaces. Requires
/// root.
///
/// Host i ("a" is 1, "b" is 2, ...) has an interface e0 with 10.77.0.i/24 and fd77::i/64. The
/// bridge has its own namespace. The destructor removes all namespaces.

#include <map>
#include <string>
#include <vector>

namespace understudy::test {

/// Returns the reason to skip tests that need namespaces, or an empty string if such tests can run.
std::string netns_skip_reason();

/// Runs a command without a shell and returns the exit code (127 if the command cannot start).
/// Stores stdout and stderr in `output`. If `output` is null, a non-zero exit of the command fails
/// the test.
int run_command(const std::vector<std::string>& args, std::string* output = nullptr);

class network_namespaces {
 public:
  explicit network_namespaces(std::vector<std::string> hosts);
  ~network_namespaces();
  network_namespaces(const network_namespaces&) = delete;
  network_namespaces& operator=(const network_namespaces&) = delete;

  /// Returns the host's namespace name, as listed by `ip netns`.
  std::string namespace_of(const std::string& host) const;
  /// Runs `ip -n NAMESPACE args...` for the host. Fails the test if the command fails.
  void ip(const std::string& host, const std::vector<std::string>& args) const;
  /// Returns true if the host's e0 has `address`, such as "10.77.0.100".
  bool has_address(const std::string& host, const std::string& address) const;
  /// Adds an interface to the host and connects the interface to the bridge. The interface starts
  /// down and without addresses.
  void add_interface(const std::string& host, const std::string& interface = "e0",
                     const std::string& bridge = "br0") const;
  /// Connects the same hosts to a second bridge, through e1 with 10.78.0.i/24.
  void add_second_switch();
  /// Sets the bridge side of the host's `interface` up or down, like plugging or unplugging a
  /// cable.
  void set_link_up(const std::string& host, bool up, const std::string& interface = "e0") const;

 private:
  void await_forwarding(const std::string& host, const std::string& interface) const;
  void make_switch(const std::string& interface, const std::string& bridge,
                   const std::string& subnet4, const std::string& subnet6);

  std::string tag_;
  std::vector<std::string> hosts_;
};

/// Moves the calling thread into the host's network namespace for the lifetime of the guard.
class netns_guard {
 public:
  netns_guard(const network_namespaces& namespaces, const std::string& host);
  ~netns_guard();
  netns_guard(const netns_guard&) = delete;
  netns_guard& operator=(const netns_guard&) = delete;

 private:
  int previous_fd_ = -1;
};

}  // namespace understudy::test
