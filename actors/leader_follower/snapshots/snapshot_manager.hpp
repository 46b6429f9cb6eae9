#pragma once
/// A replica's snapshots: takes them piece by piece beside the replica's work, keeps the newest
/// two, and lets the log forget what they cover.
///
/// Part of the store and, like it, used by one role at a time. Taking one walks the state by
/// slots, one piece a turn: each is written and synced on the bulk lane before the next is made, at
/// most `snapshot_rate` bytes a second, so that neither the loop nor the log's syncs wait for long
/// and no more than one piece is in memory. The state changes meanwhile: see snapshot_format.hpp
/// why that is right. It gets its name only once the log here is durable up to `complete`. A role
/// that ends leaves what it was taking; the next begins anew. Errors: a disk that is full or fails
/// is reported, and tried again after a while.
///
/// Of a state that lies on the disk by itself (persistent_state.hpp) no records are written: once
/// they are durable there, a small file is, which names them. One with the records is taken only to
/// be sent, off this thread, and deleted when nobody wants it any more.
///
/// Invariant: the log is never cut behind what the newest snapshot covers.

#include "actors/leader_follower/group.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <memory>
#include <set>
#include <vector>

namespace understudy {

struct replica_store;

class snapshot_manager {
 public:
  /// `found`: those that may be used, the newest first.
  snapshot_manager(const ports& node_ports, std::shared_ptr<log_files> files,
                   std::vector<snapshot_info> found);
  ~snapshot_manager();
  snapshot_manager(const snapshot_manager&) = delete;
  snapshot_manager& operator=(const snapshot_manager&) = delete;

  /// Names the role that owns the store from now on.
  void attach(caf::actor owner, replica_store& store, const group_limits& limits);
  /// Begins, or ends, taking one when it is time. Cheap; called whenever something was applied or
  /// became durable.
  void advance();
  /// One that a leader sent is in place and installed.
  void add(snapshot_info installed);
  /// Sent ones stay, and entries after them, until they are released.
  void pin(const snapshot_id& id);
  void unpin(const snapshot_id& id);

  /// It does not verify where it was sent: sets it aside and takes another at once.
  void discard(const snapshot_id& id);

  const snapshot_info* newest() const { return retained_.empty() ? nullptr : &retained_.front(); }
  /// The newest that can be sent; null: there is none yet. One is taken, if need be, and stays for
  /// a while: to be called as long as somebody needs it.
  const snapshot_info* request_sendable();
  bool is_in_progress() const { return phase_ != phase::idle; }
  const std::shared_ptr<log_files>& files() const { return files_; }
  static std::string path_of(const log_files& files, const snapshot_info& info);

 private:
  enum class phase : unsigned char { idle, flushing_state, scanning, awaiting_log_sync, renaming };
  struct chunk_writer;
  struct owner_token {
    snapshot_manager* self;
  };

  template <class F>
  task owner_task(F f) const {
    return task{[token = owner_token_, f = std::move(f)] {
      if (token->self != nullptr) f(*token->self);
    }};
  }
  persistent_state* stored() const;
  const snapshot_info* newest_sendable() const;
  bool is_due() const;
  bool would_free_space() const;
  bool is_requested() const;
  /// Kept for a follower that needs it no more, and the records lie on the disk twice.
  bool is_redundant(const snapshot_info& info) const;
  void start_periodic();
  void start_full();
  void prepare(store_name records);
  void await_state_flush();
  void fill_chunk();
  void write_chunk();
  void on_chunk_written();
  void finalize();
  void on_finalized();
  void abort(const failure& error);
  void schedule_retention_check();
  void compact();

  understudy::ports ports_;
  std::shared_ptr<log_files> files_;
  std::vector<snapshot_info> retained_;  ///< the newest first
  std::multiset<snapshot_id> pinned_;
  std::shared_ptr<owner_token> owner_token_;
  caf::actor owner_;
  replica_store* store_ = nullptr;
  group_limits limits_;

  phase phase_ = phase::idle;
  snapshot_info current_;  ///< being taken
  std::uint32_t next_slot_ = 0;
  std::shared_ptr<chunk_writer> writer_;
  time_point not_before_;
  time_point chunk_started_at_;
  time_point requested_until_{};
};

}  // namespace understudy
