// Status reporting of replica_base, for operators and for the simulator.
#include "actors/multi_writer/replica_base.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "runtime/ensure.hpp"

#include <xxhash.h>

#include <limits>
#include <string>
#include <vector>

namespace understudy::multi_writer {

std::string replica_base::waiting_reason() const {
  if (phase_ != phase::catching_up) return {};
  if (auto reason = not_serving_reason(); !reason.empty()) return reason;
  if (store_->is_initialized()) return {};
  const bool new_here = store_->log().last_index().is_none();
  std::vector<std::string> missing;
  for (const auto each : anti_entropy_->uncontacted_peers())
    missing.push_back(node().name_of(each));
  if (anti_entropy_->summarize_peers().initialized_peers == 0) {
    if (missing.empty())
      return group_.existing && new_here ? no_data_text(group_.service.name()) : std::string{};
    return new_here ? waiting_for_nodes_text(missing)
                    : waiting_for_nodes_text(
                          missing, "a restored cluster starts once all nodes are reachable");
  }
  if (missing.empty() || !group_.strict) return {};
  return waiting_for_nodes_text(
      missing,
      "the directory of " + node().name +
          " is new or a copy, and the missing nodes may have writes that the other replicas lack");
}

/// Not at once: when a cluster starts, the others come in a moment.
void replica_base::log_waiting_reason() {
  constexpr duration timeout = std::chrono::seconds{3};
  const auto reason = waiting_reason();
  if (reason == logged_waiting_reason_ || now() - phase_started_at_ < timeout) return;
  logged_waiting_reason_ = reason;
  // A node's partitions find the same: one of them tells people.
  if (!reason.empty() && group_.partition.index == 0)
    node().ports.log->write(severity::event, node().name + ": " + reason);
}

void replica_base::send_status(const understudy::sender& to) {
  (void)send_frame<message::ServiceStatus>(
      to.reply_address(), {},
      [this](message::ServiceStatus::Builder status) {
        fill_settings(status, node(), group_);
        const auto rejection_text = phase_ == phase::serving ? rejection_reason() : std::string{};
        const auto executes = rejection_text.empty() ? current_leader() : node_id{};
        const auto& words = group_.words;
        status.setRole(
            phase_ == phase::opening   ? "opening"
            : phase_ == phase::damaged ? "damaged"
            : phase_ != phase::serving ? "catching up"
            : !rejection_text.empty()
                ? "rejecting"
                : std::string{executes == node().id ? words.leader_role : words.follower_role});
        const auto reason = phase_ == phase::damaged ? damage_ : rejection_text + waiting_reason();
        if (!reason.empty()) status.setReason(reason);
        if (!executes.is_none()) status.setLeader(node().name_of(executes));
        if (!store_) return;
        fill_state(status, node(), *store_, *anti_entropy_);
        status.setPeerDisksFull(group_.strict && anti_entropy_->quorum_disks_full());
      },
      128);
}

// -- for the simulation

replica_view replica_base::view() const {
  replica_view now{.service = name_,
                   .role = phase_ == phase::serving ? "leader" : "catching up",
                   .epoch = {1},
                   .leader = node().id,
                   .commit_index = {},
                   .applied_index = {entry_count(store_->records().applied())},
                   .last_index = store_->log().last_index(),
                   .members = group_.replicas,
                   .voters = group_.replicas.size()};
  std::string vector;
  store_->records().applied().encode(vector);
  now.entries_digest = XXH3_64bits(vector.data(), vector.size()) | 1;
  return now;
}

void replica_base::check_invariants() const {
  const auto& applied = store_->records().applied();
  ensure(applied.covers(store_->durable_vector()));
  ensure(store_->directory().last() == store_->log().last_index());
  ensure(applied.covers(store_->directory().compacted_vector()));
}

std::uint64_t replica_base::state_digest() const {
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_->records();
  (void)records.scan(0, all, [&](std::string_view key, const auto&) {
    const auto text = std::string{key} + '\0' + records.fingerprint(key);
    sum += XXH3_64bits(text.data(), text.size());
  });
  return sum;
}

std::uint64_t replica_base::record_bytes() const {
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_->records();
  (void)records.scan(0, all, [&](std::string_view key, const auto& winner) {
    // bytes of overhead of a record with one version (see crdt::record_store)
    constexpr std::size_t head = 16;
    const bool one = winner.form == crdt::record_form::single;
    sum += key.size() + (one ? head + winner.value->size() : records.fingerprint(key).size());
  });
  return sum;
}

}  // namespace understudy::multi_writer
