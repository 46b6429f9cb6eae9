#pragma once
/// The client's end of a simulated TCP connection. See simulated_cluster::connect().

#include <memory>
#include <string>
#include <string_view>

namespace understudy {

namespace sim {
class node;
struct pipe;
}  // namespace sim

/// A handle to one connection, which stays open if all copies are destroyed. No function lets time
/// pass. The client is outside the cluster, so the faults of the links do not affect it.
class simulated_connection {
 public:
  /// @internal Connects to the listener `key` of `host`. With `is_exact`, bytes arrive at once, and
  ///   as they were sent. `address` is the client's IP address.
  simulated_connection(sim::node& host, const std::string& key, bool is_exact = false,
                       const std::string& address = "127.0.0.1");

  /// Sends `bytes`. They arrive in order, but split and joined at random, and after random delays.
  void send(std::string_view bytes) const;
  /// Returns all bytes that the client has received so far.
  const std::string& received() const;
  /// Returns false if either end has closed the connection, or if the node's process has ended.
  bool is_open() const;
  /// Stops or resumes reading. Meanwhile, the connection takes only 4 KiB more from the node.
  void set_reading(bool is_reading) const;
  /// Ends the input after the bytes sent so far. The node's further output is discarded,
  /// unless the client `still_reads`, as after `shutdown(SHUT_WR)`.
  void close(bool still_reads = false) const;

 private:
  std::shared_ptr<sim::pipe> pipe_;
};

}  // namespace understudy
