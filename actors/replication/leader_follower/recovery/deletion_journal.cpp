#include "actors/replication/leader_follower/recovery/deletion_journal.hpp"

#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <map>

namespace understudy::raft {

namespace {

/// The work item, which runs off the event loop. It copies what it needs from the node_context,
/// because a work item must never be the last owner of that context.
struct deletion_journal_work {
  ports node_ports;
  std::shared_ptr<metrics> registry;
  node_id self;
  loss common;  ///< The fields that all new losses share.
  std::string log_directory;
  replica_limits limits;
  bool is_last_attempt;

  status operator()() const {
    const auto writes = retry_if_corrupted([this] { return read_uncommitted_writes(); });
    const auto journaled = writes ? update_journal(*writes) : status{writes.error()};
    if (journaled) return journaled;

    // The caller retries after an error. But if no retry can help, the deletion must go ahead.
    const bool may_retry = journaled.error().code != errc::corrupted && !is_last_attempt;
    if (may_retry) return journaled;
    node_ports.log->write(
        severity::event,
        describe_deletion() +
            ", and cannot list the acknowledged writes that may be lost with it: " +
            journaled.error().text);
    return done{};
  }

  /// Returns the writes that this node has acknowledged, and whose commit the log does not show.
  result<std::vector<loss>> read_uncommitted_writes() const {
    auto options = limits.log;
    options.tail_state = unsynced_tail::lost;  // Accept whatever a power failure has left.
    auto opened = open_segmented_log(node_ports.disk, node_ports.executor, node_ports.clock,
                                     log_directory, options);
    if (!opened) return opened.error();

    // Only the entries after the stored commit index can be lost.
    const auto& log = **opened;
    std::vector<loss> writes;
    const auto first = std::max(log.stored_commit_index().next(), log.first_index());
    if (first > log.last_index()) return writes;
    auto record = common;
    record.lost_at_ms = node_ports.clock->wall_ms();
    const auto replayed = log.replay(first, log.last_index(), [&](const log_entry& entry) {
      // Skip the entries of other leaders. It is normal for a follower to have uncommitted entries,
      // and the leader that has acknowledged them is responsible for reporting them.
      if (entry_reader{entry}.get().getLeader() != self.value) return;
      for (auto& lost : losses_of(entry, record))
        if (lost.kind == loss_kind::ACKNOWLEDGED) writes.push_back(std::move(lost));
    });
    if (!replayed) return replayed.error();
    return writes;
  }

  /// Adds `writes` to the journal, and marks them and all losses in the state `lost` as uncertain.
  status update_journal(const std::vector<loss>& writes) const {
    const auto directory = loss_directory(log_directory);
    loss_writer writer{node_ports.disk, directory, loss_file_kind::losses,
                       limits.loss_journal_bytes};
    if (auto opened = writer.open(); !opened) return opened;

    // Read what the journal has, so that a repeated attempt adds nothing twice.
    std::map<loss_key, bool> is_undecided;  // For each loss in the journal.
    const auto read =
        read_loss_files(*node_ports.disk, directory,
                        {[&](const loss& lost) { is_undecided.emplace(lost.key, true); },
                         [&](const loss_update& update) { is_undecided[update.key] = false; }});
    if (!read) return read.error();

    // Add the new losses, and then an update for each loss without a verdict.
    std::vector<std::string> entries;
    for (const auto& lost : writes) {
      const bool is_new = is_undecided.emplace(lost.key, true).second;
      if (is_new) entries.push_back(encode(lost));
    }
    const auto added = entries.size();
    const auto now_ms = node_ports.clock->wall_ms();
    for (const auto& [key, undecided] : is_undecided)
      if (undecided) entries.push_back(encode(loss_update{key, loss_state::UNCERTAIN, now_ms}));
    if (entries.empty()) return done{};
    if (auto appended = writer.append(entries); !appended) return appended;
    if (added > 0) report(added);
    return done{};
  }

  std::string describe_deletion() const {
    return common.node + " deletes its replica of " + group_name(common.service, common.partition);
  }

  void report(std::size_t count) const {
    if (registry)
      count_journaled_losses(*registry, common.service, common.partition, loss_kind::ACKNOWLEDGED,
                             count);
    node_ports.log->write(severity::event,
                          describe_deletion() + " with " + std::to_string(count) +
                              " acknowledged writes that may be lost: `losses` lists them",
                          {{"event", "lost_writes"}});
  }
};

}  // namespace

std::function<status()> make_deletion_journal_work(const node_context& node,
                                                   const std::string& service,
                                                   const partition_id& partition,
                                                   const replica_limits& limits,
                                                   bool is_last_attempt) {
  deletion_journal_work item{node.ports,
                             node.metrics,
                             node.id,
                             {},
                             log_directory_of(service, partition),
                             partition_limits(limits, partition.count),
                             is_last_attempt};
  item.common.service = service;
  item.common.partition = partition;
  item.common.node = node.name;
  item.common.origin_node = node.name;
  item.common.reason = "the replica moved away before it saw the commit";
  return item;
}

}  // namespace understudy::raft
