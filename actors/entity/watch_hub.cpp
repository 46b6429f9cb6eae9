#include "actors/entity/watch_hub.hpp"

#include "actors/client/gateway_client.hpp"
#include "actors/client/subscription.hpp"
#include "runtime/entity/builtin_requests.hpp"
#include "runtime/entity/stored_record.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <tuple>

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

/// The share of the notification rate that one read or one notification uses.
constexpr duration hub_cost_per_step = 200us;
/// How far the hub may run ahead of that rate, which allows a burst of 2,500 steps.
constexpr duration hub_burst = 500ms;
/// The pause after the notifications of one entity, for each notified watcher.
constexpr duration entity_pause_per_watcher = 250us;
/// A further pause for each byte of the state, which limits the time spent on encoding large
/// states.
constexpr duration entity_pause_per_byte = 1us;
constexpr duration watch_poll_interval = 100ms;
constexpr duration watch_retry_delay = 250ms;
constexpr unsigned ticks_per_keep_alive = 5;

struct watcher_slot {
  std::shared_ptr<subscription> target;
  /// The first read whose result this watcher may receive. An earlier read may have missed a write
  /// that was acknowledged before the watch started.
  std::uint64_t first_read = 0;
  std::uint64_t version = 0;  ///< The version of the last state that the watcher has taken.
};

struct watched_entity {
  const hosted_service* owner = nullptr;
  std::string entity;
  std::string key;
  std::uint32_t partition = 0;
  std::vector<watcher_slot> watchers = {};
  std::shared_ptr<const watched_value> value = {};
  std::uint64_t version = 0;  ///< Counts the changes of `value`.
  std::uint64_t reads_started = 0;
  std::uint64_t reads_finished = 0;
  std::uint64_t local_reads = 0;  ///< The value of local_read_count() when the latest read started.
  bool is_remote = false;         ///< True if another node has served the latest read.
  bool is_dirty = false;          ///< True if the entity needs a read that has not started yet.
  bool is_busy = false;  ///< True while a read is queued or running, and during the pause after it.

  std::uint64_t local_read_count() const {
    return owner->index.with(partition, [](auto& work) { return work.read_count; });
  }
};
using watched_ptr = std::shared_ptr<watched_entity>;

class watch_hub final : public node_actor {
 public:
  using node_actor::node_actor;
  const char* name() const override { return "watch hub"; }

  caf::behavior make_behavior() override {
    register_as(watch_hub_key());
    watchers_gauge_ =
        node().metrics->make_gauge("understudy_watchers", "Watchers of entities on this node");
    after(1s, [this] { tick(); });
    return serve({}, {[this](const start_watch& msg) { add_watcher(msg); },
                      [this](const resume_watch& msg) {
                        if (const auto found = entities_.find(id_of(msg)); found != entities_.end())
                          notify(*found->second);
                      },
                      [this](const entities_changed& msg) { on_changed(msg); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    for (auto& [id, watched] : entities_) watched->watchers.clear();
    entities_.clear();
  }

 private:
  /// The service, the hash of the stored key, and the stored key.
  using entity_id = std::tuple<std::string, std::uint64_t, std::string>;

  template <class Message>
  static entity_id id_of(const Message& msg) {
    auto stored_key = stored_entity_key(msg.entity, msg.key);
    return {msg.service, key_hash(stored_key), stored_key};
  }

  void add_watcher(const start_watch& msg) {
    auto& watched = entities_[id_of(msg)];
    if (!watched) {
      const auto* owner = node().entity_host->find_service(msg.service);
      watched = std::make_shared<watched_entity>(watched_entity{
          owner, msg.entity, msg.key, owner->partition_of_entity(msg.entity, msg.key)});
      owner->is_watched = true;
    }
    watched->watchers.push_back({msg.watcher, watched->reads_started + 1});
    watchers_gauge_.add(1);
    mark_dirty(watched);
  }

  void on_changed(const entities_changed& msg) {
    const auto mark_from = [&](std::uint64_t hash, bool all_keys) {
      for (auto each = entities_.lower_bound({msg.service, hash, {}});
           each != entities_.end() && std::get<0>(each->first) == msg.service &&
           (all_keys || std::get<1>(each->first) == hash);
           ++each)
        mark_dirty(each->second);
    };
    if (msg.key_hashes.empty()) mark_from(0, true);
    for (const auto hash : msg.key_hashes) mark_from(hash, false);
  }

  // -- Reading

  void mark_dirty(const watched_ptr& watched) {
    watched->is_dirty = true;
    if (std::exchange(watched->is_busy, true)) return;
    queue_.push_back(watched);
    if (queue_.size() == 1) defer([this] { start_reads(); });
  }

  /// Reads the queued entities as fast as the rate limit allows.
  void start_reads() {
    for (; !queue_.empty(); queue_.pop_front()) {
      if (const auto excess = busy_until_ - now() - hub_burst; excess > 0s)
        return after(excess + 2ms, [this] { start_reads(); });
      charge(1);
      read(queue_.front());
    }
  }

  void charge(std::size_t steps) {
    busy_until_ =
        std::max(busy_until_, now()) + hub_cost_per_step * static_cast<std::int64_t>(steps);
  }

  void read(const watched_ptr& watched) {
    watched->is_dirty = false;
    ++watched->reads_started;
    watched->local_reads = watched->local_read_count();
    submit_options options{.read_only = true};
    if (!watched->owner->is_multi_writer && !mutant(bug::watch_reads_uncommitted))
      options.reads.mode = read_policy::kind::bounded;  // With a staleness of 0.
    gateways_.submit(
        watched->owner->name(),
        {capnp::typeId<message::Invoke>(), make_invoke(watched->entity, watched->key),
         [this, watched](call_outcome result) { on_read(watched, std::move(result)); }, options});
  }

  void on_read(const watched_ptr& watched, call_outcome result) {
    ++watched->reads_finished;
    const bool is_done = result.kind == outcome_kind::done;
    if (is_done && stored_record<capnp::AnyPointer> { result.reply } -> isNull())
      result.reply.clear();
    if (is_done)
      set_value(*watched, {std::move(result.reply)});
    else if (!watched->value || !watched->value->is_stale)
      mark_partition_stale(*watched);
    const auto notified = notify(*watched);
    charge(notified);

    // If another node has served the read, the local commit hook may never report a change.
    watched->is_remote = watched->local_read_count() == watched->local_reads;
    watched->is_dirty |= !is_done || watched->is_remote;
    duration pause = !is_done ? watch_retry_delay : watched->is_remote ? watch_poll_interval : 0ms;
    if (notified > 0)
      pause = std::max(pause, entity_pause_per_watcher * static_cast<std::int64_t>(notified) +
                                  entity_pause_per_byte *
                                      static_cast<std::int64_t>(watched->value->bytes.size()));
    after(pause, [this, watched] {
      watched->is_busy = false;
      if (watched->is_dirty && !watched->watchers.empty()) mark_dirty(watched);
    });
  }

  // -- Notifying

  static void set_value(watched_entity& watched, watched_value value) {
    if (watched.value && watched.value->bytes == value.bytes &&
        watched.value->is_stale == value.is_stale)
      return;
    watched.value = std::make_shared<const watched_value>(std::move(value));
    ++watched.version;
  }

  void mark_partition_stale(const watched_entity& failed) {
    for (const auto& [id, watched] : entities_) {
      if (watched->owner != failed.owner || watched->partition != failed.partition) continue;
      set_value(*watched, {watched->value ? watched->value->bytes : "", /*is_stale=*/true});
      notify(*watched);
      mark_dirty(watched);
    }
  }

  /// Offers the current state to the watchers that lack it. Returns the number that took the state.
  static std::size_t notify(watched_entity& watched) {
    std::size_t notified = 0;
    for (auto& each : watched.watchers) {
      if (each.version == watched.version || each.first_read > watched.reads_finished) continue;
      if (!each.target->offer(watched.value)) continue;
      each.version = watched.version;
      ++notified;
    }
    return notified;
  }

  /// Drops closed watchers, and checks the contact with each watched partition.
  void tick() {
    const bool sends_keep_alive = ++tick_count_ % ticks_per_keep_alive == 0;
    for (const auto& owner : node().entity_host->services()) owner.is_watched = false;
    // For each partition, whether its first entity is read from another node.
    std::map<std::pair<std::string, std::uint32_t>, bool> probed;
    std::size_t count = 0;
    std::erase_if(entities_, [&](const auto& each) {
      auto& watched = *each.second;
      std::erase_if(watched.watchers,
                    [](const watcher_slot& slot) { return slot.target->is_closed(); });
      if (watched.watchers.empty()) return true;
      count += watched.watchers.size();
      watched.owner->is_watched = true;
      const auto [first, is_first] =
          probed.try_emplace({watched.owner->name(), watched.partition}, watched.is_remote);
      if (is_first || first->second) mark_dirty(each.second);
      if (sends_keep_alive)
        for (const auto& slot : watched.watchers) slot.target->keep_alive();
      return false;
    });
    watchers_gauge_.set(static_cast<double>(count));
    after(1s, [this] { tick(); });
  }

  gateway_client gateways_{*this};
  std::map<entity_id, watched_ptr> entities_;
  std::deque<watched_ptr> queue_;  ///< The entities that wait for the rate limit.
  /// The time at which the hub's past reads and notifications are paid for.
  time_point busy_until_{};
  std::uint64_t tick_count_ = 0;
  metrics::gauge watchers_gauge_;
};

}  // namespace

caf::actor spawn_watch_hub(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<watch_hub>(node);
}

}  // namespace understudy::entities
