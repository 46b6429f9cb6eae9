#pragma once
/// An in-memory index of the background work in one service's local replicas: non-empty channels,
/// timers, procedures, pending effects, dead letters and unfinished flows. Records are stored by
/// hash, so without this index a new leader would have to scan all records to find the next timer.
///
/// Every replica maintains the index from its commit hook. After a reset, the relay rebuilds a
/// partition's index by scanning the local replica in chunks. Both happen on the event loop, in
/// the order of the replica's changes, so the index always mirrors the local records.
///
/// The index says where to look, and each request of the relay checks the records again. Only the
/// recent messages of a leader are taken as they are; see work_index::next_messages(). Thread-safe.

#include "actors/entity/flows/flow_admission.hpp"
#include "actors/entity/flows/flow_tally.hpp"
#include "actors/entity/work/backlog_ledger.hpp"
#include "actors/entity/work/effect_queue.hpp"
#include "actors/entity/work/work_tally.hpp"
#include "runtime/core/records/record_bytes.hpp"
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/core/records/scan_budget.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace understudy::entities {

/// A priority queue of named items by wake-up time, with removal by name.
class schedule {
 public:
  /// Inserts or replaces the item `name`, which wakes up at `due_ms`. `bytes` serves only the
  /// statistics.
  void put(std::string_view name, std::int64_t due_ms, std::size_t bytes = 0);
  void erase(std::string_view name);
  /// Moves the wake-up of the item `name`, if there is one, to `until_ms`, but never before the
  /// item's due time.
  void postpone(std::string_view name, std::int64_t until_ms);
  /// Lets the items that were postponed to exactly `until_ms` wake up at their due times again.
  void undo_postponement(std::int64_t until_ms);
  /// Returns the names of at most `count_max` items that have woken up at `now_ms`, earliest first.
  std::vector<std::string> due(std::int64_t now_ms, std::size_t count_max) const;
  /// Returns the lowest name of each of at most `count_max` queues. The names of a queue have the
  /// form `prefix`QUEUE/ITEM. The time does not depend on the length of the queues.
  std::vector<std::string> queue_heads(std::string_view prefix, std::size_t count_max) const;
  std::optional<std::int64_t> next_wake_ms() const;

  bool contains(std::string_view name) const { return items_.contains(name); }
  std::size_t size() const { return items_.size(); }
  std::uint64_t bytes() const { return bytes_; }

 private:
  struct item {
    std::int64_t due_ms;
    std::int64_t wake_ms;
    std::uint32_t bytes;
  };

  std::map<std::string, item, std::less<>> items_;
  /// The wake-up time and name of each item. The names point into `items_`.
  std::set<std::pair<std::int64_t, std::string_view>> queue_;
  std::uint64_t bytes_ = 0;
};

/// Identifies a message within its channel. See is_after() for the order.
struct message_position {
  std::int64_t created_ms = 0;
  std::uint64_t number = 0;

  friend bool operator==(const message_position&, const message_position&) = default;
};

/// The messages that wait in one channel.
struct channel_backlog {
  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  std::int64_t oldest_ms = 0;  ///< When the oldest message was sent.
  message_position last = {};  ///< The newest message.
};

/// The background work of one partition. The maps hold no empty channel and no empty queue.
struct partition_work {
  std::uint64_t generation = 0;  ///< Counts the resets of the local replica.
  /// Counts the read-only calls of entities that the local replica has served.
  std::uint64_t read_count = 0;
  /// The position of the scan that rebuilds the index, or nullopt if the index is complete.
  std::optional<std::uint32_t> scan_cursor = {};
  /// The latest time at which any indexed timer was set, by the partition's clock.
  std::int64_t latest_timer_set_ms = 0;
  std::map<std::string, channel_backlog, std::less<>> channels = {};
  /// If true, the index keeps the messages that are committed from now on. The relay sets this on a
  /// leader-follower leader. A multi-writer replica shows messages before they are durable.
  bool keeps_messages = false;
  /// Copies of some of the channels' message records, by channel and number.
  std::map<std::string, std::map<std::uint64_t, std::string>, std::less<>> kept_messages = {};
  schedule timers = {};  ///< Also the procedures and the kept replies, by scheduled_name().
  std::uint64_t kept_replies = 0;  ///< Only these items of `timers` have a size.
  std::map<std::string, effect_queue, std::less<>> effects = {};  ///< By `SERVICE/EFFECT`.
  std::set<std::string, std::less<>> dead_letters = {};
  work_tally tally = {};
  work_tally aside = {};  ///< The messages that are set aside, which `tally` counts too.
  /// By the sender's service: the open requests and the messages that are set aside, if they want
  /// an answer in another service.
  std::map<std::string, std::set<std::string>, std::less<>> owed_answers = {};
  flow_tally flows = {};
  /// The entity types that the records have and the program lacks, each with a bounded sample of
  /// its keys' hashes. A type is forgotten when all entities of its sample are erased.
  std::map<std::string, std::set<std::uint64_t>> unknown_entity_types = {};
  std::string park_rules = {};    ///< The serialized ParkRules, or empty.
  bool is_driven = false;         ///< True while this node's relay does the partition's work.
  flow_admission admission = {};  ///< What the channels allow. See also work_index::admits().

  bool has_pending_work() const {
    return !channels.empty() || timers.size() > 0 || !effects.empty();
  }
};

/// The totals of one service on one node, for status and metrics.
struct outbox_status {
  std::uint64_t messages = 0;  ///< Includes pending effects and messages that are set aside.
  std::uint64_t bytes = 0;
  std::optional<std::int64_t> oldest_ms = {};
  std::uint64_t timers = 0;
  std::uint64_t dead_letters = 0;
  bool is_rebuilding = false;  ///< True if the totals are incomplete.
  std::string blocked = {};    ///< Why a delivery by this node is waiting, or empty.
  std::map<work_type, work_total> types = {};  ///< Includes the open requests.
  std::set<std::string> unknown_entity_types = {};
  /// The serialized ParkRules of the partitions that have rules.
  std::map<std::uint32_t, std::string> park_rules = {};
  flow_totals flows = {};
  std::uint64_t kept_replies = 0;
  std::uint64_t kept_reply_bytes = 0;

  /// Returns the age of the oldest message at `now_ms`, or 0 if there is no message.
  std::uint64_t age_ms(std::int64_t now_ms) const {
    return oldest_ms && *oldest_ms < now_ms ? static_cast<std::uint64_t>(now_ms - *oldest_ms) : 0;
  }
};

class work_index {
 public:
  /// Returns the value of the record with a stored key.
  using record_getter = std::function<record_bytes(std::string_view stored_key)>;

  /// `kinds` and `receivers` must outlive the index. See service::keep_replies() for
  /// `reply_retention_ms`.
  work_index(std::uint32_t partitions, const record_kinds& kinds,
             std::span<const detail::receiver_info> receivers = {},
             std::int64_t reply_retention_ms = 0)
      : kinds_(kinds),
        receivers_(receivers),
        reply_retention_ms_(reply_retention_ms),
        partitions_(partitions),
        backlogs_(partitions) {}

  /// Forgets the work of `partition`, and requests a scan of the local replica.
  void reset(std::uint32_t partition);
  /// Adds the next chunk of `records`, the records of the local replica, if the index of
  /// `partition` is incomplete. `Records` has the functions `get` and `scan` of a record_view.
  template <class Records>
  void continue_scan(std::uint32_t partition, Records& records) {
    continue_scan(
        partition,
        [&](std::uint32_t cursor, scan_budget& budget, const record_callback& visit) {
          return records.scan(cursor, budget, visit);
        },
        [&](std::string_view key) { return records.get(key); });
  }
  /// Records that the hidden record `key` of `partition` now has `value`, or was erased.
  /// @returns true if the relay may have new work, or an effect to stop.
  bool update(std::uint32_t partition, const hidden_key& key, std::optional<std::string_view> value,
              const record_getter& get);
  /// Records whether the record `stored_key`, which is not hidden, exists in `partition`. The scan
  /// alone would miss the records that a starting replica applies from its log afterwards.
  void update_entity(std::uint32_t partition, std::string_view stored_key, bool exists);

  /// Returns the messages of `channel` that follow `delivered` without a gap, or that start at the
  /// channel's head if nothing is known to be delivered. Returns nothing if the index has not kept
  /// the first of these messages, in which case the relay fetches them. The result is valid until
  /// the next change of the replica, and ends after `count_max` messages or at `bytes_max`.
  std::vector<capnp::Data::Reader> next_messages(std::uint32_t partition, std::string_view channel,
                                                 std::optional<message_position> delivered,
                                                 std::size_t count_max,
                                                 std::size_t bytes_max) const;

  /// Returns the bytes that wait in `partition` for `destination`, which is `SERVICE/PARTITION` or,
  /// with `is_effect`, `SERVICE/EFFECT`.
  std::uint64_t backlog_bytes(std::uint32_t partition, const std::string& destination,
                              bool is_effect) const;
  /// See backlog_ledger::bytes().
  std::uint64_t backlog_memory() const;
  std::uint64_t backlog_memory(std::uint32_t partition) const;
  /// See backlog_ledger::usage().
  backlog_usage usage_of_backlog(std::string_view destination, std::string_view entity) const;
  /// See backlog_ledger::largest_holders().
  std::set<std::string> largest_backlog_holders() const;
  /// See backlog_ledger::fed_services().
  std::set<std::string> fed_services() const;
  /// Returns the size of the messages that are set aside in `partition`.
  std::uint64_t aside_bytes(std::uint32_t partition) const;
  /// Returns the totals of all partitions, or only of `partition`.
  outbox_status status(std::optional<std::uint32_t> partition = {}) const;
  /// Returns true if a message or an effect waits for `service`, or must send an answer to it. Also
  /// returns true while the index is incomplete.
  bool may_await(const std::string& service) const;
  /// Throws invariant_violation if the index of `partition` is inconsistent.
  void check_invariants(std::uint32_t partition) const;
  /// Sets outbox_status::blocked.
  void set_blocked(std::string reason);

  /// Returns true if `entity` may open another request in `partition`.
  ///
  /// The partitions that this node drives share the permits of an effect, and therefore also its
  /// allowance. With an allowance for each, 32 partitions would each keep their own backlog, and an
  /// accepted flow would wait behind all of them.
  bool admits(std::uint32_t partition, std::string_view entity, time_point now);
  /// See flow_admission::count_opened().
  void count_opened(std::uint32_t partition, std::string_view entity);
  /// Returns the load of the first attempts of the effect `destination`, in the driven partitions.
  queue_load effect_load(std::string_view destination) const;
  /// Calls `f(flow_admission&, std::uint64_t waiting)` under the index's lock, with the allowances
  /// of the effects and the number of first attempts for `destination` that wait on this node.
  template <class F>
  void with_effect_admission(std::string_view destination, F&& f) {
    const std::lock_guard lock{mutex_};
    f(effect_admission_, waiting_count(destination));
  }

  /// Calls `f(partition_work&)` under the index's lock, and returns the result of `f`. `f` must not
  /// call the index.
  template <class F>
  auto with(std::uint32_t partition, F&& f) {
    const std::lock_guard lock{mutex_};
    return f(partitions_.at(partition));
  }

 private:
  using record_scanner =
      std::function<std::uint32_t(std::uint32_t, scan_budget&, const record_callback&)>;
  void continue_scan(std::uint32_t partition, const record_scanner& scan, const record_getter& get);
  void update_kept_message(partition_work& work, std::string_view name,
                           std::optional<std::string_view> value, const record_getter& get);
  void update_flow(partition_work& work, std::string_view owner,
                   std::optional<std::string_view> value) const;
  /// Returns the queue for `destination` if this node drives `work`, or else null.
  static const effect_queue* driven_queue(const partition_work& work, std::string_view destination);
  // These two functions require the lock.
  queue_load load_of(std::string_view destination) const;
  std::uint64_t waiting_count(std::string_view destination) const;

  const record_kinds& kinds_;
  std::span<const detail::receiver_info> receivers_;
  std::int64_t reply_retention_ms_;
  mutable std::mutex mutex_;
  std::vector<partition_work> partitions_;
  backlog_ledger backlogs_;
  flow_admission effect_admission_;
  std::string blocked_;
  std::int64_t effect_updates_ = 0;  ///< See effect_queue::put().
  std::size_t kept_bytes_ = 0;       ///< The size of all kept messages.
};

}  // namespace understudy::entities
