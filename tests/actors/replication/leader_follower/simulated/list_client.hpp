#pragma once
/// A simulated client of the list-append service. The client submits random requests and records
/// each outcome in a history.

#include "actors/client/partitioned_client.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/simulation.hpp"
#include "tests/actors/replication/leader_follower/simulated/list_history.hpp"

#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

namespace understudy::test {

/// State shared by all clients of one simulation.
struct workload {
  list_history history;
  std::uint64_t next_item = 1;
  bool stopped = false;
  std::vector<std::string> to_read;  ///< Keys to read once each after `stopped` is set.
  std::function<duration()> now;
  sim::random_stream* random = nullptr;
  std::size_t keys = 4;
  duration interval = std::chrono::milliseconds{20};
  /// Acknowledgement modes, chosen at random per batch. If empty, the service's mode applies.
  std::vector<acknowledgement> modes;
  acknowledgement service_mode = acknowledgement::quorum;
  /// Policies for occasional read-only batches; empty disables these batches. Half of the batches
  /// set min_index to `newest`, like a client that has moved between nodes.
  std::vector<read_policy> reads;
  log_index newest;              ///< Highest log index of any reply.
  std::uint32_t partitions = 1;  ///< Partition count of the service.
};

class list_client final : public node_actor {
 public:
  list_client(caf::actor_config& config, node_ptr node, std::shared_ptr<workload> work, int number);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  /// A request to submit. Item 0 means a read.
  struct request_spec {
    std::string key;
    std::uint64_t item = 0;
    bool conditional = false;
  };

  void schedule_next();
  void submit_random_batch();
  request_spec random_request();
  void submit_random_reads();
  std::string key_to_read();
  void submit_final_read();
  void submit(const std::vector<request_spec>& requests, const submit_options& options = {});
  void on_outcome(request_sequence sequence, const outcome& o);

  std::shared_ptr<workload> work_;
  int number_;
  std::shared_ptr<partitioned_client> client_;
  std::unordered_map<std::uint64_t, std::size_t> in_flight_;  ///< Maps sequence to history index.
};

}  // namespace understudy::test
