#pragma once
/// The records as a handler sees them, and what its answer depends on: the place in the log that
/// has to be on this disk before a client is told, and the entries that another replica needs
/// before it tells the same.

#include "actors/multi_writer/store.hpp"
#include "runtime/versions/request_view.hpp"

#include <algorithm>
#include <vector>

namespace us::multi_writer {

class watched_view final : public crdt::request_view {
 public:
  watched_view(const store& base, std::int64_t now_ms, const group& of)
      : request_view(base.records(), now_ms, of.partition, of.plans), base_(base) {}

  record_bytes get(std::string_view key) override {
    look(base_.changed_at(key));
    return request_view::get(key);
  }
  std::vector<record_bytes> versions(std::string_view key) override {
    look(base_.changed_at(key));
    return request_view::versions(key);
  }
  std::uint64_t revision(std::string_view key) override {
    look(base_.changed_at(key));
    return request_view::revision(key);
  }
  std::uint64_t size() override {
    look_at_all();
    return request_view::size();
  }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) override {
    look_at_all();
    return request_view::scan(from, budget, f);
  }

  /// See request_view::reset().
  void reset() {
    request_view::reset();
    seen_ = {};
    if (!saw_.empty()) saw_ = {};
  }
  log_index seen() const { return seen_; }
  const crdt::version_vector& saw() const { return saw_; }

 private:
  void look(log_index place) {
    if (place == seen_) return;
    seen_ = std::max(seen_, place);
    base_.add_made_at(place, saw_);
  }
  void look_at_all() {
    seen_ = base_.latest();
    saw_ = base_.records().applied();
  }

  const store& base_;
  log_index seen_;
  crdt::version_vector saw_;
};

}  // namespace us::multi_writer
