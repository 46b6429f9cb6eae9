#pragma once
/// An overlay of the leader's uncommitted writes and session updates on top of the committed state.
/// The leader executes each request against the overlay, so a request sees earlier writes without
/// waiting for the commit.
///
/// The writes of a log entry leave the overlay when the entry is applied to the committed state.
/// The whole overlay is discarded when the leader steps down. The overlay owns the contents of the
/// unapplied entries and of the entry being built. Keys and values returned from the overlay are
/// views into those contents.

#include <understudy/record.hpp>

#include "actors/replication/leader_follower/log/entry.hpp"
#include "actors/replication/leader_follower/requests/record_revisions.hpp"
#include "actors/replication/leader_follower/store.hpp"
#include "actors/replication/replica/requests/sequence_map.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <array>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace understudy::raft {

class uncommitted_state {
 public:
  explicit uncommitted_state(replica_store& store);

  // -- Records, including uncommitted writes.
  struct lookup_result {
    record_bytes bytes;
    /// The uncommitted entry that last wrote the key, or 0 if the value is committed.
    log_index written_by;
  };
  lookup_result lookup(std::string_view key) const;
  record_bytes get(std::string_view key) const { return lookup(key).bytes; }
  void prefetch(std::span<const std::uint64_t> hashes) const { store_.state->prefetch(hashes); }
  /// Returns the revision number of `key` (record_revisions.hpp).
  std::uint64_t revision(std::string_view key, bool exists) const {
    return revisions_.revision(key, exists);
  }
  /// Returns the number of records. Costs one lookup per uncommitted key.
  std::uint64_t size() const;
  bool empty() const;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& visit) const;
  void read_range(const key_range& range, const range_visitor& visit) const;

  // -- Client sessions, including uncommitted updates.
  bool has_session(session_id session) const;
  request_sequence first_open(session_id session) const;
  const std::string* find_reply(session_id session, request_sequence sequence) const;
  /// Returns the outcome under a scoped idempotency key, or nullopt.
  std::optional<idempotent_outcome> find_key(std::uint64_t key) const;
  const client_sessions& committed_sessions() const { return store_.sessions; }

  log_index commit() const { return store_.commit; }
  group_clock& clock() { return store_.clock; }

  /// Returns the table of rejected requests, which outlives this leader's epoch.
  rejected_requests& rejected() { return store_.rejected; }

  // -- The log entry being built ("open"), which will be appended at `index`.
  void add(change c, log_index index);
  /// Adds a request's reply to the log entry being built. Returns a pointer to the stored reply,
  /// valid until that entry is applied.
  const std::string* add(request_outcome outcome, log_index index);
  void add(const session_update& update, log_index index);
  /// Adds a request with acknowledgement `async`, and a copy of its `body`, to the log entry being
  /// built.
  void add(async_request request, capnp::MessageBuilder& body, log_index index);
  /// Returns the log entry being built, or null if nothing was added since the last seal_entry().
  const entry_content* open_entry() const {
    return has_open_entry_ ? &entries_.back().content : nullptr;
  }
  /// Finishes the log entry being built and returns its contents, which stay valid until the entry
  /// is applied.
  const entry_content& seal_entry(std::int64_t created_ms, node_id leader);

  /// Discards the uncommitted copies of the log entries up to `index`. Call after the replica's
  /// store has applied those entries.
  void on_applied(log_index index);

 private:
  struct pending_write {
    std::optional<std::string_view> value;  ///< nullopt if the record was erased.
    log_index index;
  };
  struct entry {
    log_index index;
    entry_content content;
  };
  struct session_state {
    request_sequence first_open;
    log_index index;
  };

  using write_map = std::unordered_map<std::string_view, pending_write, keyed_hash>;
  static constexpr std::uint32_t shard_count = 32;

  entry_content& ensure_open_entry(log_index index);
  void drop_oldest_entry();
  void add_to_index(const change& c, log_index index);
  void add_to_index(const request_outcome& outcome);
  void add_to_index(const session_update& update, log_index index);
  void remove_from_index(const change& applied, log_index index);
  void remove_from_index(const request_outcome& outcome);
  void remove_from_index(const session_update& update, log_index index);
  static std::uint32_t shard_of(std::string_view key) {
    return state::slot_of(key) / (state::slot_count / shard_count);
  }
  const pending_write* find_write(std::string_view key) const;
  std::size_t write_count() const;

  replica_store& store_;
  key_claim keys_;  ///< Keeps concurrent writes from exceeding their user's share of the keys.
  std::list<entry> entries_;  ///< In log order.
  /// At most one emptied entry, which becomes the next open one. An entry's containers allocate
  /// even while they are empty, which costs more than a small write does.
  std::list<entry> spare_;
  /// True if the last element of `entries_` is still being built and accepts more changes.
  bool has_open_entry_ = false;
  // The latest uncommitted write of each key. Keys and values are views into the log entry that
  // made the write. The map is sharded by ranges of key hashes, so that a scan visits only the
  // relevant shards.
  std::array<write_map, shard_count> writes_;
  /// Whether each ordered key of `writes_` exists.
  std::map<std::string, bool> ordered_writes_;
  /// The uncommitted entry that cleared all records and hides the committed state, or 0 if none.
  log_index cleared_index_;
  std::unordered_map<session_id, sequence_map<const std::string*>> replies_;
  std::unordered_map<session_id, session_state> sessions_;
  mutable record_revisions revisions_;  ///< Mutable because assigning a revision changes no record.
};

/// The transaction of one request on top of the uncommitted state. The view buffers the request's
/// changes until the request has succeeded.
class request_view final : public request_view_base {
 public:
  request_view(const uncommitted_state& base, std::int64_t now_ms,
               const partition_id& partition = {})
      : request_view_base(now_ms, partition), base_(base) {}

  record_bytes get(std::string_view key) override;
  void put(std::string_view key, std::string value) override {
    // With a single leader, whether the record existed is irrelevant.
    changes_.put(key, std::move(value), true);
  }
  void erase(std::string_view key) override {
    if (get(key)) changes_.erase(key);
  }
  void clear() override { changes_.clear(); }
  std::uint64_t size() override;
  bool empty() override;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget,
                     const record_callback& visit) override;
  void read_range(const key_range& range, const range_visitor& visit) override;
  std::uint64_t revision(std::string_view key) override;

  std::vector<change> take_changes() { return changes_.release(); }
  bool has_changes() const { return !changes_.empty(); }
  /// Returns true if the request may use the reserves of memory and disk.
  bool counts_as_delete() const { return uses_reserve() || changes_.has_only_deletes(); }
  std::size_t bytes() const { return changes_.bytes(); }  ///< Returns the size of the changes.
  bool adds_data() const;                                 ///< See request_changes::adds_data().
  /// Digests of the records that a request changes, before and after the changes.
  struct digests {
    std::uint64_t before, after;
  };
  digests changed_record_digests();  ///< Both digests are 0 if the request clears all records.
  /// Returns the index that must be committed before the request's reply may be sent. Returns
  /// nullopt if the request read the whole state and thus depends on all earlier writes.
  std::optional<log_index> required_commit() const {
    return read_all_ ? std::nullopt : std::optional{required_commit_};
  }

 private:
  const uncommitted_state& base_;
  bool read_all_ = false;
  log_index required_commit_;
  request_changes changes_;
};

}  // namespace understudy::raft
