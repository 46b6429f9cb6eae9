#pragma once
/// The durable log of a multi-writer replica: a change_log, an index of the entries in the log, and
/// the version vector of the entries that are durable. Owned by the replica's store.
///
/// The log also stores whether the replica is initialized. A replica with a new, copied or
/// rolled-back directory is uninitialized until the replica has caught up with its peers. The mark
/// uses the change log's vote record, which multi-writer patterns do not need otherwise. While the
/// replica is uninitialized, the epoch of that record is the id of the directory.
///
/// Errors: a failed write, or two corrupted reads at the same index, is reported through
/// `on_failure`. The log does not reject appends on a full disk; callers must check is_full().

#include "actors/replication/multi_writer/group.hpp"
#include "actors/replication/multi_writer/storage/log_directory.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <map>
#include <memory>
#include <vector>

namespace understudy::multi_writer {

class entry_log {
 public:
  struct callbacks {
    std::function<void()> on_durable;  ///< Called when more of the log has become durable.
    std::function<void(const failure&)> on_failure;
    /// If set, called with the index and the size of each new record.
    std::function<void(log_index, std::size_t)> on_append = {};
  };

  /// Adopts a log whose records have been replayed. `directory` indexes all records of `changes`.
  /// `applied` is the replica's vector of applied entries, which must outlive this object.
  entry_log(std::unique_ptr<change_log> changes, log_directory directory,
            const crdt::version_vector& applied, bool is_copied);

  /// Starts disk I/O. The callbacks run in the actor `owner`.
  void attach(caf::actor owner, callbacks handlers);

  /// Returns the underlying log, for queries.
  const change_log& changes() const { return *changes_; }
  const log_directory& directory() const { return directory_; }
  log_index last_index() const { return changes_->last_index(); }
  log_index next_index() const { return last_index().next(); }
  /// Returns true if the log's files are copies, which may be older than the original files.
  bool is_copied() const { return is_copied_; }
  bool is_full() const { return changes_->is_full(); }
  /// Returns the applied entries that would survive a crash.
  const crdt::version_vector& durable_vector() const { return durable_vector_; }

  /// Appends one record. `range` names the record's entries, and is none for snapshot records.
  void append(entry_bytes record, const entry_range& range = {});
  /// Appends the marker that ends a peer's snapshot, whose records start at `first` in the log. The
  /// snapshot must already be merged into the records, and takes effect on disk with the marker.
  void append_install_marker(log_index first);
  /// Returns true while an installed snapshot is not durable yet.
  bool is_installing() const { return !pending_installs_.empty(); }
  /// Returns the number of snapshots that were installed since the log was opened.
  std::uint64_t install_count() const { return install_count_; }
  /// Returns the size of the entry batches and abandoned snapshot records that the log had when
  /// opened, plus the size of all later entry batches. A local snapshot would free this space.
  std::uint64_t appended_bytes() const { return appended_bytes_; }

  /// Reads records like change_log::read(). Two corrupted reads at the same index fail the log, and
  /// reopening the log determines the extent of the corruption.
  void read(log_index first, std::size_t bytes_max,
            std::function<void(result<std::vector<log_entry>>)> callback);
  /// Deletes records before `needed`, except for the records that `retention` keeps.
  void compact_before(log_index needed, const log_retention& retention);
  /// See change_log::rotate().
  void rotate(duration age) { changes_->rotate(age); }

  bool is_initialized() const { return !changes_->vote().candidate.is_none(); }
  /// Returns true unless the mark "uninitialized" is durable. Peers forget the replica's earlier
  /// vectors when they see that mark, so the replica must not report the mark sooner.
  bool reports_initialized() const { return is_initialized() || uninitializing_; }
  /// Marks the directory as initialized, and calls `callback` once the mark is durable.
  void mark_initialized(node_id self, std::function<void()> callback);
  bool is_initializing() const { return initializing_; }
  bool is_durably_initialized() const { return is_initialized() && !initializing_; }
  /// Marks the directory as uninitialized, and changes the directory's id.
  void mark_uninitialized();
  /// Returns true if the directory is initialized, or was so until mark_uninitialized().
  bool was_initialized() const;

  /// Returns the id that identifies an uninitialized directory in a move, or 0 if there is none.
  std::uint64_t directory_id() const;
  /// Marks the directory as uninitialized under a new random id, and calls `callback` once the id
  /// is durable.
  void draw_directory_id(random_source& random, std::function<void()> callback);

 private:
  void on_durable(log_index durable);
  void uninitialize(std::uint64_t id, std::function<void()> callback);

  std::unique_ptr<change_log> changes_;
  log_directory directory_;
  const crdt::version_vector& applied_;
  callbacks callbacks_;
  crdt::version_vector durable_vector_;
  log_index durable_index_;  ///< The last record that `durable_vector_` includes.
  log_index suspect_index_;  ///< The position of the last corrupted read.
  /// Maps the marker of each installed snapshot that is not durable yet to the applied vector.
  std::map<log_index, crdt::version_vector> pending_installs_;
  std::uint64_t install_count_ = 0;
  std::uint64_t appended_bytes_;
  bool is_copied_;
  bool initializing_ = false;
  bool uninitializing_ = false;
};

}  // namespace understudy::multi_writer
