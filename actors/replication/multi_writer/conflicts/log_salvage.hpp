#pragma once
/// Recovers the writes that exist only in a corrupted log. Such a log is quarantined, and the
/// replica is rebuilt from its peers, which may lack the last writes. Runs inside the replica's
/// actor.
///
/// The salvage reads the quarantined segments on the executor and applies the missing entries as if
/// a peer had sent them. Anti-entropy then replicates the entries. An entry that depends on a
/// corrupted entry cannot be applied. Once all peers are serving and none has the dependency, the
/// entry's request goes into the loss journal. The salvage is idempotent, and restarts after an
/// interruption or a failed journal write. It reads the quarantines of a replica oldest first.
///
/// The log of an outdated data directory (former_member_mark.hpp) is read in the same way. Its
/// increments could count twice, so all its missing entries go into the journal instead.
///
/// Snapshot chunks are not merged, so writes that exist only in the corrupted log's snapshot are
/// not recovered. A quarantine with such writes, or with entries that could not be applied, is
/// `kept`. Any other is `replaced` (runtime/storage/quarantine.hpp).

#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/storage/quarantine.hpp"

#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace understudy::multi_writer {

class log_salvage {
 public:
  using journal_callback = std::function<void(bool done)>;
  struct callbacks {
    std::function<void(const crdt::conflict&)> on_conflict;
    /// Called for each acknowledged entry that can never be applied.
    std::function<void(const crdt::entry&, const char* reason)> on_lost;
    /// Called after each segment. Must journal the entries passed to `on_lost`, and then call
    /// `callback` with true if the losses are durable.
    std::function<void(journal_callback callback)> journal_losses;
  };
  log_salvage(node_actor& self, const group& replica_group, store& local_store,
              const peer_table& peers, callbacks handlers)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        peers_(peers),
        callbacks_(std::move(handlers)) {}

  /// Starts a pass over the quarantined log if a pass is due. Must be called on each heartbeat.
  void tick();
  bool is_finished() const { return phase_ == phase::finished; }
  /// Returns the entries that the salvage has recovered.
  const crdt::version_vector& salvaged_vector() const { return salvaged_vector_; }

 private:
  enum class phase : unsigned char { unread, reading, waiting, finished };

  bool has_all_peer_entries() const;
  void read_next_log();
  void read_segment(std::size_t file);
  void resume(std::size_t file);
  void salvage_batch(const entry_bytes& batch);
  void finish_log();
  void conclude(quarantine_state outcome, const crdt::version_vector& applied);

  node_actor& self_;
  const group& group_;
  store& store_;
  const peer_table& peers_;
  callbacks callbacks_;
  phase phase_ = phase::unread;
  bool final_pass_ = false;             ///< True if no peer can supply further dependencies.
  phase after_pass_ = phase::finished;  ///< The phase that follows the current pass.
  std::deque<quarantine> logs_;         ///< The logs that the current pass has not finished.
  std::deque<entry_bytes> batches_;
  crdt::version_vector snapshot_vector_;  ///< The entries in the current log's snapshot chunks.
  crdt::version_vector salvaged_vector_;
  std::size_t recovered_count_ = 0;    ///< Entries of the current log that were applied.
  std::size_t unrecovered_count_ = 0;  ///< Entries of the current log that could not be applied.
  time_point retry_at_{};              ///< The earliest time of the next pass.
};

}  // namespace understudy::multi_writer
