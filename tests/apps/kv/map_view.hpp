#pragma once
/// An in-memory record_view with a manual clock, for running service handlers without replication.

#include <understudy/record.hpp>

#include "actors/replication/leader_follower/requests/record_revisions.hpp"
#include "runtime/storage/state/memory_state.hpp"

namespace kv::test {

class map_view final : public understudy::record_view {
 public:
  understudy::record_bytes get(std::string_view key) override { return state_->get(key); }
  void put(std::string_view key, std::string value) override {
    change({understudy::change_kind::put, key, value});
  }
  void erase(std::string_view key) override { change({understudy::change_kind::erased, key, {}}); }
  void clear() override { change({understudy::change_kind::cleared, {}, {}}); }
  std::uint64_t size() override { return state_->size(); }
  std::uint32_t scan(std::uint32_t from, understudy::scan_budget& budget,
                     const understudy::record_callback& f) override {
    return state_->scan(from, budget, [&](std::string_view key, std::string_view value) {
      ++visited;
      f(key, value);
    });
  }
  std::int64_t now_ms() const override { return now; }
  understudy::partition_id partition() const override { return part; }
  std::uint64_t revision(std::string_view key) override {
    return revisions_.revision(key, state_->get(key).has_value());
  }

  understudy::partition_id part;
  std::int64_t now = 1'700'000'000'000;
  std::uint64_t writes = 0;
  std::uint64_t visited = 0;  ///< The total number of records that scans have visited.

 private:
  void change(const understudy::state_change& how) {
    state_->apply({&how, 1}, {});
    if (how.kind == understudy::change_kind::cleared)
      revisions_.on_cleared();
    else
      revisions_.on_changed(how.key);
    ++writes;
  }

  understudy::raft::record_revisions revisions_{{1}};
  std::unique_ptr<understudy::state> state_ = understudy::make_memory_state();
};

}  // namespace kv::test
