#pragma once
/// Finds the requests of this node that lost a conflict with a concurrent write, and records them
/// in the loss journal. Runs inside the replica's actor.
///
/// A conflict stays unresolved until every replica has all of the concurrent writes
/// (conflict_resolution.hpp). The tracker finds the writes and their requests by scanning the log,
/// so a restart loses no information. If the log has been compacted, the tracker compares the
/// record's siblings instead, and journals only the last lost write, without its request. Each
/// replica journals only the writes of its own node, and journaling is idempotent. The tracker also
/// runs the salvage of a corrupted log (log_salvage.hpp).
///
/// A scan starts at most once per second, and only if the stable vector has advanced or a snapshot
/// was installed. At most `unresolved_max` records are tracked at a time.

#include "actors/multi_writer/conflict_resolution.hpp"
#include "actors/multi_writer/log_salvage.hpp"
#include "runtime/storage/loss_journal/conflict_list.hpp"
#include "runtime/storage/loss_journal/loss_journal.hpp"

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

class lost_write_tracker {
 public:
  static constexpr std::size_t unresolved_max = 100'000;

  lost_write_tracker(node_actor& self, const group& replica_group, store& local_store,
                     const peer_table& peers);

  /// Records a conflict between concurrent writes to `key`. For `late`, see
  /// crdt::conflict::is_late.
  void on_conflict(const std::string& key, bool late = false);
  /// All records of another leader were merged into those here.
  void on_snapshot_installed();
  void tick();

  std::size_t unresolved_count() const { return unresolved_.size(); }

 private:
  struct unresolved_conflict {
    log_index first_index;             ///< no write that may count lies before
    bool updated_during_scan = false;  ///< more of them have met since the present look began
    bool in_scan = false;              ///< it has been contested since before that
    bool incomplete = false;           ///< the log has forgotten writes that may have met here
    bool resolved = false;             ///< by the last look
    std::vector<concurrent_write> writes{};  ///< found by the present look
    std::vector<concurrent_write>
        known_siblings{};  ///< versions that it had then: the log may forget them
  };
  void save_conflict_list();
  void start_scan();
  void resume_scan();
  void abort_scan();
  void collect_writes(const log_entry& record);
  unresolved_conflict* find_conflict(const crdt::entry& source, std::string_view key);
  bool is_overwritten(const crdt::entry& source, std::string_view key) const;
  void remember_siblings(std::string_view key, unresolved_conflict& conflict) const;
  void finish_scan();
  std::vector<loss> resolve_losses(const std::string& key, unresolved_conflict& conflict) const;
  loss make_loss(const concurrent_write& lost, std::vector<std::string> keys,
                 std::string reason) const;
  void on_unsalvageable_entry(const crdt::entry& lost);
  /// Called with true if the losses were written to the journal.
  using journal_callback = log_salvage::journal_callback;
  void journal(std::vector<loss> lost, journal_callback callback);

  node_actor& self_;
  const group& group_;
  store& store_;
  const peer_table& peers_;
  crdt::version_vector
      resolved_vector_;          ///< of conflicts among these writes, all losses are in the journal
  bool journal_failed_ = false;  ///< some are not: it could not be written
  std::map<std::string, unresolved_conflict, std::less<>> unresolved_;
  log_index stable_index_;  ///< every leader has what lies in the log up to here
  bool compacted_unstable_writes_ =
      false;                          ///< the log has lost writes that some leader may still lack
  std::size_t incomplete_count_ = 0;  ///< records whose losses are not listed in full
  log_salvage salvage_;
  conflict_counter conflicts_;
  bool list_changed_ = true;  ///< of conflicts; a former run may have left one
  time_point list_saved_at_{};
  std::vector<loss> unsalvageable_;  ///< to be noted
  /// Somebody's records were taken. Until the others were heard again they had no more than this:
  /// own writes beyond may be undone. nullopt: nobody's were, or that has been looked at.
  std::optional<crdt::version_vector> snapshot_context_;

  // -- the present look
  bool scanning_ = false;
  bool scan_checks_snapshot_ = false;
  crdt::version_vector stable_vector_;
  log_index scan_next_;
  log_index scan_last_;
  time_point last_scan_at_{};
};

}  // namespace understudy::multi_writer
