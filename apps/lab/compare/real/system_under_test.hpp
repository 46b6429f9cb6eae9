#pragma once
/// What runs on the nodes of a real comparison: this program under a combination, or another
/// system (peers/). It says which processes a node has and how one asks it. Starting, killing,
/// cutting and counting are the same for all.

#include <understudy/config.hpp>

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/real/tcp_client.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace understudy::compare {

/// It does not begin to work, or does not go on once everything is healed.
struct system_unavailable : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct node_layout {
  std::string name;       ///< "a"
  endpoint peer_address;  ///< for the other nodes
  endpoint client_address;
  std::string data_directory;  ///< a directory of its own, which is not there yet
};

/// What a node says of itself and of who leads.
struct role_report {
  std::string role;
  std::optional<std::size_t> leader;  ///< nullopt: it knows none
  std::uint64_t epoch = 0;            ///< of that leader: a higher one is newer
};

class system_under_test {
 public:
  struct program {
    std::string path;
    std::vector<std::string> args;  ///< its arguments, its own name first
  };
  /// Names of counters that a node tells: the sum of the numbers at the ends of all lines that
  /// begin with one of them.
  struct counter_names {
    std::vector<std::string> bytes_sent;  ///< bytes to other nodes
    std::vector<std::string> syncs;       ///< of its disk; none: it does not count them
  };

  virtual ~system_under_test() = default;

  // -- its nodes
  /// Writes the files that the programs read. Called once, before anything is started. `directory`
  /// is there, and for this system alone.
  virtual void configure(const std::string& directory, const std::vector<node_layout>& nodes) = 0;
  /// The processes of a node, for its first start and for every later one.
  virtual std::vector<program> programs(std::size_t node) const = 0;

  // -- its clients
  virtual tcp_request encode_request(std::size_t node, const tracked_request& request) const = 0;
  virtual node_reply decode_reply(const tcp_client::tcp_response& response) const = 0;

  // -- what its nodes tell
  virtual tcp_request status_request(std::size_t node) const = 0;
  /// nullopt: it is no answer, or the node is not ready yet.
  virtual std::optional<role_report> decode_status(std::size_t node,
                                                   const std::string& response) const = 0;
  virtual tcp_request counters_request(std::size_t node) const = 0;
  virtual counter_names counters() const = 0;
};

}  // namespace understudy::compare
