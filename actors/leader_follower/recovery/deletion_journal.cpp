#include "actors/leader_follower/recovery/deletion_journal.hpp"

#include "actors/leader_follower/open_store.hpp"
#include "actors/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <map>

namespace understudy::raft {

namespace {

/// The time for which a client is expected to retry a request at most.
constexpr std::int64_t retry_window_ms = 60'000;

/// What the log of a replica says about the fate of its writes.
struct log_summary {
  log_index commit;
  std::int64_t last_entry_ms = 0;      ///< When the last entry was created.
  std::vector<loss> uncommitted = {};  ///< The writes after `commit` that this node acknowledged.

  /// Returns true if the replica has followed the log for so long after the loss that it would
  /// have seen the entry survive, or the request be executed again.
  bool confirms(const loss& lost) const {
    return lost.key.index <= commit &&
           std::max(lost.executed_at_ms, lost.lost_at_ms) + retry_window_ms < last_entry_ms;
  }
};

/// Holds no node_context, whose last owner must not be a job.
struct deletion_journal_job {
  ports node_ports;
  std::shared_ptr<metrics> registry;
  node_id self;
  loss common;  ///< The fields that all new losses share.
  std::string log_directory;
  group_limits limits;

  status operator()() const {
    auto log = retry_if_corrupted([this] { return read_log(); });
    if (!log && log.error().code != errc::corrupted) return log.error();
    if (log) return update_journal(std::move(*log));
    node_ports.log->write(severity::warning, "deleted_log_unreadable",
                          {{"reason", log.error().text}});
    return update_journal({});
  }

  result<log_summary> read_log() const {
    auto options = limits.log;
    options.tail_state = unsynced_tail::lost;  // Accept whatever a power failure has left.
    auto opened = open_segmented_log(node_ports.disk, node_ports.executor, node_ports.clock,
                                     log_directory, options);
    if (!opened) return opened.error();
    const auto& log = **opened;
    log_summary summary{std::max(log.stored_commit_index(), log.first_index().previous())};
    if (log.last_index() < log.first_index()) return summary;
    auto record = common;
    record.lost_at_ms = node_ports.clock->wall_ms();
    const auto first = std::min(summary.commit.next(), log.last_index());
    const auto replayed = log.replay(first, log.last_index(), [&](const log_entry& entry) {
      summary.last_entry_ms = created_ms_of(entry);
      // The entries of other leaders are left out, because every follower has some that are not
      // committed yet. Their own leader journals them.
      if (entry.index <= summary.commit || entry_reader{entry}.get().getLeader() != self.value)
        return;
      for (auto& lost : losses_of(entry, record))
        if (lost.kind == loss_kind::ACKNOWLEDGED) summary.uncommitted.push_back(std::move(lost));
    });
    if (!replayed) return replayed.error();
    return summary;
  }

  status update_journal(log_summary log) const {
    const auto directory = loss_directory(log_directory);
    loss_writer writer{node_ports.disk, directory, loss_file_kind::losses,
                       limits.loss_journal_bytes};
    if (auto opened = writer.open(); !opened) return opened;
    std::map<loss_key, bool> is_undecided;  // For each loss in the journal.
    const auto read = read_loss_files(
        *node_ports.disk, directory,
        {[&](const loss& lost) { is_undecided.emplace(lost.key, !log.confirms(lost)); },
         [&](const loss_update& update) { is_undecided[update.key] = false; }});
    if (!read) return read.error();
    std::vector<std::string> entries;
    for (const auto& lost : log.uncommitted)
      if (is_undecided.emplace(lost.key, true).second) entries.push_back(encode(lost));
    const auto added = entries.size();
    const auto now_ms = node_ports.clock->wall_ms();
    for (const auto& [key, undecided] : is_undecided)
      if (undecided) entries.push_back(encode(loss_update{key, loss_state::UNCERTAIN, now_ms}));
    if (entries.empty()) return done{};
    if (auto appended = writer.append(entries); !appended) return appended;
    if (added > 0) report(added);
    return done{};
  }

  void report(std::size_t count) const {
    if (registry)
      count_journaled_losses(*registry, common.service, common.partition, loss_kind::ACKNOWLEDGED,
                             count);
    node_ports.log->write(severity::event,
                          common.node + " deletes its replica of " +
                              group_name(common.service, common.partition) + " with " +
                              std::to_string(count) +
                              " acknowledged writes that may be lost: `losses` lists them",
                          {{"event", "lost_writes"}});
  }
};

}  // namespace

std::function<status()> make_deletion_journal_job(const node_context& node,
                                                  const std::string& service,
                                                  const partition_id& partition,
                                                  const group_limits& limits) {
  deletion_journal_job job{node.ports,
                           node.metrics,
                           node.id,
                           {},
                           log_directory_of(service, partition),
                           partition_limits(limits, partition.count)};
  job.limits.log.redo = node.redo;
  job.common.service = service;
  job.common.partition = partition;
  job.common.origin_node = job.common.node = node.name;
  job.common.reason = "the replica moved away before it saw the commit";
  return job;
}

}  // namespace understudy::raft
