#pragma once
/// A request_view that tracks the dependencies of a handler's reads: the log index that must be
/// durable before the reply is sent, and up to which another replica must have the entries to
/// give the same reply.

#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "actors/replication/multi_writer/storage/store.hpp"

#include <algorithm>
#include <vector>

namespace understudy::multi_writer {

class tracking_view final : public crdt::request_view {
 public:
  tracking_view(const store& base, std::int64_t now_ms, const group& replica_group)
      : request_view(base.records(), now_ms, replica_group.partition, replica_group.plans),
        store_(base) {}

  record_bytes get(std::string_view key) override {
    track_read(store_.changed_at(key));
    return request_view::get(key);
  }
  std::vector<record_bytes> siblings(std::string_view key) override {
    track_read(store_.changed_at(key));
    return request_view::siblings(key);
  }
  std::uint64_t revision(std::string_view key) override {
    track_read(store_.changed_at(key));
    return request_view::revision(key);
  }
  std::uint64_t size() override {
    track_full_scan();
    return request_view::size();
  }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget,
                     const record_callback& visit) override {
    track_full_scan();
    return request_view::scan(from, budget, visit);
  }
  void read_range(const key_range& range, const range_visitor& visit) override {
    track_full_scan();
    request_view::read_range(range, visit);
  }

  /// See request_view::reset().
  void reset() {
    request_view::reset();
    read_index_ = {};
  }
  log_index read_index() const { return read_index_; }

 private:
  void track_read(log_index index) { read_index_ = std::max(read_index_, index); }
  void track_full_scan() { read_index_ = store_.latest_index(); }

  const store& store_;
  log_index read_index_;
};

}  // namespace understudy::multi_writer
