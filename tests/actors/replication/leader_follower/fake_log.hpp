#pragma once
/// An in-memory change_log for unit tests. The log stores only the epoch of each entry, and every
/// write is durable immediately.

#include "runtime/storage/log/change_log.hpp"

#include <utility>
#include <vector>

namespace understudy::test {

class fake_log : public change_log {
 public:
  fake_log() = default;
  /// epochs[i] is the epoch of entry i + 1.
  explicit fake_log(std::vector<std::uint64_t> epochs) : epochs_(std::move(epochs)) {}

  void attach(caf::actor, callbacks) override {}
  log_index first_index() const override { return {1}; }
  log_index last_index() const override { return {epochs_.size()}; }
  understudy::epoch last_epoch() const override { return {epochs_.empty() ? 0 : epochs_.back()}; }
  std::optional<understudy::epoch> epoch_at(log_index index) const override {
    if (index.is_none()) return understudy::epoch{};
    if (index > last_index()) return std::nullopt;
    return understudy::epoch{epochs_[index.value - 1]};
  }
  log_index durable_index() const override { return last_index(); }
  log_index synced_index() const override { return last_index(); }
  understudy::vote vote() const override { return vote_; }
  log_index stored_commit_index() const override { return {}; }
  bool is_full() const override { return false; }
  bool has_room(std::uint64_t) const override { return true; }
  bool is_idle() const override { return true; }
  std::uint64_t disk_bytes() const override { return 0; }
  std::uint64_t sealed_bytes() const override { return 0; }
  void append(log_entry entry, log_index) override { epochs_.push_back(entry.epoch.value); }
  void truncate_after(log_index last) override { epochs_.resize(last.value); }
  void store_vote(understudy::vote v, std::function<void()> then) override {
    vote_ = v;
    then();
  }
  void compact(log_index, const log_retention&) override {}
  void rotate(duration) override {}
  void reset_after(log_index, understudy::epoch) override {}
  status replay(log_index, log_index, const std::function<void(const log_entry&)>&) const override {
    return done{};
  }
  std::vector<log_entry> read_cached(log_index, std::size_t) const override { return {}; }
  void read(log_index, std::size_t, std::function<void(result<std::vector<log_entry>>)>) override {}

 private:
  std::vector<std::uint64_t> epochs_;
  understudy::vote vote_;
};

}  // namespace understudy::test
