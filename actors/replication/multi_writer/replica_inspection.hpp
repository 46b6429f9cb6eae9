#pragma once
/// Shows the state of a multi-writer replica to the simulator, which checks the replica's
/// invariants after every event and compares the records of replicas that have applied the same
/// entries.

#include "actors/replication/multi_writer/storage/store.hpp"
#include "runtime/node/inspection.hpp"

#include <functional>
#include <string>
#include <utility>

namespace understudy::multi_writer {

class replica_inspection final : public inspectable {
 public:
  replica_inspection(node_id self, const group& replica_group, const store& local_store,
                     std::function<bool()> is_serving)
      : self_(self),
        group_(replica_group),
        name_(replica_group.name()),
        store_(local_store),
        is_serving_(std::move(is_serving)) {}

  inspected_replica view() const override;
  void check_invariants() const override;
  std::optional<std::uint64_t> entry_digest(log_index) const override { return std::nullopt; }
  std::optional<std::int64_t> entry_time_ms(log_index) const override { return std::nullopt; }
  std::uint64_t state_digest() const override;
  std::uint64_t record_bytes() const override;

 private:
  node_id self_;
  const group& group_;
  std::string name_;
  const store& store_;
  std::function<bool()> is_serving_;
};

}  // namespace understudy::multi_writer
