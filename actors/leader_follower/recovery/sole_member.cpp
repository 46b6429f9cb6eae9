#include "actors/leader_follower/recovery/sole_member.hpp"

#include "actors/leader_follower/open_store.hpp"

#include <deque>

namespace understudy::raft {

namespace {

/// The new epoch is the next multiple of this number, far above the epochs that the former members
/// have reached. Their entries can then never be mistaken for entries of the recovered group.
constexpr std::uint64_t recovered_epoch_step = 1'000'000;

/// A clock that stands still and drops all timers.
class stopped_clock final : public clock {
 public:
  explicit stopped_clock(std::int64_t wall_ms) : wall_ms_(wall_ms) {}

  time_point now() const override { return {}; }
  std::int64_t wall_ms() const override { return wall_ms_; }
  void after(duration, caf::actor, task) override {}

 private:
  std::int64_t wall_ms_;
};

/// An executor that runs its jobs and their completions on the thread that calls drain().
class queued_executor final : public executor {
 public:
  void run(lane, std::function<void()> job, caf::actor, task on_done) override {
    queue_.emplace_back(std::move(job), std::move(on_done));
  }
  void drain() {
    for (; !queue_.empty(); queue_.pop_front()) {
      queue_.front().first();
      queue_.front().second();
    }
  }

 private:
  std::deque<std::pair<std::function<void()>, task>> queue_;
};

/// Opens the replica with a log that syncs every write.
result<std::unique_ptr<replica_store>> load_stopped(const stopped_replica& replica,
                                                    std::shared_ptr<executor> jobs) {
  ports offline;
  offline.clock = std::make_shared<stopped_clock>(replica.now_ms);
  offline.random = replica.random;
  offline.disk = replica.storage;
  offline.executor = std::move(jobs);
  offline.log = replica.log;
  auto limits = replica.limits;
  limits.log.sync_interval = {};
  return load_store(offline, replica.directory, limits, replica.engine);
}

result<std::int64_t> last_entry_time(const change_log& log) {
  std::int64_t created_ms = 0;
  if (log.last_index() < log.first_index()) return created_ms;
  const auto read = log.replay(log.last_index(), log.last_index(),
                               [&](const log_entry& entry) { created_ms = created_ms_of(entry); });
  if (!read) return read.error();
  return created_ms;
}

}  // namespace

result<replica_inventory> take_inventory(const stopped_replica& replica) {
  const auto loaded = load_stopped(replica, std::make_shared<queued_executor>());
  if (!loaded) return loaded.error();
  const auto& store = **loaded;
  const auto last_entry_ms = last_entry_time(*store.log);
  if (!last_entry_ms) return last_entry_ms.error();
  const auto& members = store.configurations.latest();
  return replica_inventory{.last_index = store.log->last_index(),
                           .commit = store.commit,
                           .last_entry_ms = *last_entry_ms,
                           .members = members.members(),
                           .is_witness = store.recovery.witness,
                           .is_recovering = !store.recovery.counts_for_quorum(),
                           .is_consistent = store.log->last_index() >= store.consistent_index};
}

status make_sole_member(const stopped_replica& replica, const std::string& node) {
  const auto jobs = std::make_shared<queued_executor>();
  const auto loaded = load_stopped(replica, jobs);
  if (!loaded) return loaded.error();
  auto& store = **loaded;
  auto& log = *store.log;
  const auto last_entry_ms = last_entry_time(log);
  if (!last_entry_ms) return last_entry_ms.error();

  entry_content content;
  content.members = {{node_id_of(node), node, member_kind::voter}};
  // The clock of this machine may be wrong, and the group's clock would never go back again.
  content.created_ms = *last_entry_ms != 0 ? *last_entry_ms : replica.now_ms;
  content.leader = node_id_of(node);
  const auto newest = std::max(store.epoch(), log.last_epoch()).value;
  const epoch next{(newest / recovered_epoch_step + 1) * recovered_epoch_step};

  std::optional<failure> error;
  log.attach({}, {[](log_index) {}, [&error](const failure& reason) { error = reason; }});
  log.store_vote({next, node_id_of(node)}, nullptr);
  log.append(encode_entry(log.last_index().next(), next, content), store.commit);
  jobs->drain();
  if (error) return *error;
  if (log.durable_index() < log.last_index())
    return failure{errc::disk_full, replica.directory + ": no space left on the disk"};
  return store_recovery_state(*replica.storage, recovery_state_file(replica.directory),
                              {.kind = recovery_kind::member,
                               .disk_id = replica.random->next() | 1,
                               .initial_members = {}});
}

}  // namespace understudy::raft
