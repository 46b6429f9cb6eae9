#pragma once
/// Generates client load for the register service in a simulated cluster, and records the history
/// for the linearizability checker.
///
/// Each client has at most one request in flight: a read, a write of a unique value, or a
/// compare-and-set (cas). If all clients are busy when a request is due, the request is skipped. A
/// rejected read or write is recorded as failed. A request with an unknown outcome is recorded
/// without an end, so the checker assumes that the request may have taken effect or not.

#include <understudy/simulated_cluster.hpp>

#include "runtime/checkers/history/history.hpp"

#include <cstdint>
#include <vector>

#include "apps/lab/register.capnp.h"

namespace lab {

/// The size of the load. `requests_per_second` is the total of all clients, in virtual time.
struct load_options {
  std::uint32_t clients = 20;
  std::uint32_t requests_per_second = 200;
  std::uint32_t keys = 5;
};

/// The number of completed requests, by outcome.
struct load_counts {
  std::uint64_t done = 0;
  std::uint64_t rejected = 0;
  std::uint64_t unknown = 0;

  std::uint64_t total() const { return done + rejected + unknown; }
  load_counts& operator+=(const load_counts& other);
};

class register_load {
 public:
  /// `cluster` must outlive this object.
  register_load(understudy::simulated_cluster& cluster, load_options options);

  /// Starts issuing requests at a constant rate.
  void start();
  void stop() { stopped_ = true; }
  /// Returns true if no request is in flight.
  bool is_idle() const { return counts_.total() == issued_; }

  const understudy::checkers::history& history() const { return history_; }
  const load_counts& counts() const { return counts_; }

 private:
  bool issue_request();
  void read(std::uint32_t client, const std::string& key);
  void write(std::uint32_t client, const std::string& key);
  void cas(std::uint32_t client, const std::string& key);
  understudy::simulated_client& connection(std::uint32_t client);
  understudy::checkers::history::index record_invocation(
      std::uint32_t client, const char* f, const std::string& key,
      understudy::checkers::history_value input, understudy::checkers::history_value expected = {});
  void record_completion(std::uint32_t client, understudy::checkers::history::index op_index,
                         understudy::outcome_kind outcome, understudy::checkers::completion result);

  understudy::simulated_cluster& cluster_;
  load_options options_;
  understudy::checkers::history history_;
  load_counts counts_;
  std::vector<bool> busy_;  ///< Indexed by client. True while the client has a request in flight.
  std::uint64_t issued_ = 0;
  std::uint32_t next_client_ = 0;
  std::int64_t next_value_ = 1;
  bool stopped_ = false;
};

}  // namespace lab
