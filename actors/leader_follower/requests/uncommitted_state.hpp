#pragma once
/// What a leader has executed but not yet committed, over the committed state: requests are
/// executed against this, one after another, without waiting for each other's commit.
///
/// Dropped as a whole when the leader retires; shrinks as its entries commit. Owns the contents of
/// these entries, also of the one that is being made. Keys and values that it finds are views of
/// them.

#include <understudy/record.hpp>

#include "actors/leader_follower/replication/entry.hpp"
#include "actors/leader_follower/requests/record_revisions.hpp"
#include "actors/leader_follower/store.hpp"
#include "actors/replica/sequence_map.hpp"

#include <array>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace understudy {

class uncommitted_state {
 public:
  explicit uncommitted_state(replica_store& store);

  // -- the records as they will be
  struct lookup_result {
    record_bytes bytes;
    log_index written_by;  ///< the entry, not committed yet, that made it so; 0: it is committed
  };
  lookup_result lookup(std::string_view key) const;
  record_bytes get(std::string_view key) const { return lookup(key).bytes; }
  /// See record_marks.
  std::uint64_t revision(std::string_view key, bool exists) const {
    return revisions_.revision(key, exists);
  }
  std::uint64_t size() const;  ///< costs a lookup for each key that was written ahead
  bool empty() const;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& visit) const;

  // -- the sessions as they will be
  bool has_session(session_id session) const;
  request_sequence first_open(session_id session) const;
  const std::string* find_reply(session_id session, request_sequence sequence) const;
  bool has_committed_reply(session_id session, request_sequence sequence) const {
    return store_.sessions.find(session, sequence) != nullptr;
  }

  log_index commit() const { return store_.commit; }
  group_clock& clock() { return store_.clock; }

  /// What was refused; outlives this leadership.
  rejected_requests& rejected() { return store_.rejected; }

  // -- the entry that is being made, which will be the one at `index`
  void add(change c, log_index index);
  /// Where its reply is until the entry is committed.
  const std::string* add(request_outcome outcome, log_index index);
  void add(const session_update& update, log_index index);
  /// `body`: what it asked; the entry keeps a copy.
  void add(async_request request, capnp::MessageBuilder& body, log_index index);
  /// Null: there is nothing in it yet.
  const entry_content* open_entry() const {
    return has_open_entry_ ? &entries_.back().content : nullptr;
  }
  /// It is complete. Valid until it is committed.
  const entry_content& seal_entry(std::int64_t created_ms, node_id leader);

  /// The entry has been applied to the store: forgets what it still holds of it.
  void on_applied(log_index index);

 private:
  struct pending_write {
    std::optional<std::string_view> value;  ///< nullopt: erased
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

  using write_map = std::unordered_map<std::string_view, pending_write>;
  static constexpr std::uint32_t shard_count = 32;

  entry_content& ensure_open_entry(log_index index);
  void add_to_index(const change& c, log_index index);
  void add_to_index(const request_outcome& outcome);
  void add_to_index(const session_update& update, log_index index);
  static std::uint32_t shard_of(std::string_view key) {
    return state::slot_of(key) / (state::slot_count / shard_count);
  }
  const pending_write* find_write(std::string_view key) const;
  std::size_t write_count() const;

  replica_store& store_;
  std::deque<entry> entries_;    ///< in the order of the log
  bool has_open_entry_ = false;  ///< the last one is being made
  // Each key and value is a view of the entry that wrote it last. By parts of the slots: a walk
  // looks through those of its own part only.
  std::array<write_map, shard_count> writes_;
  log_index cleared_index_;  ///< the state below is hidden since this entry; 0: it is not
  std::unordered_map<session_id, sequence_map<const std::string*>> replies_;
  std::unordered_map<session_id, session_state> sessions_;
  mutable record_revisions revisions_;  ///< who asks for one changes no record
};

/// One request's view: what it changes is kept apart until it has succeeded.
class request_view final : public request_view_base {
 public:
  request_view(const uncommitted_state& base, std::int64_t now_ms,
               const partition_id& partition = {})
      : request_view_base(now_ms, partition), base_(base) {}

  record_bytes get(std::string_view key) override;
  void put(std::string_view key, std::string value) override {
    changes_.put(key, std::move(value), true);  // whether it was is of no account with one leader
  }
  void erase(std::string_view key) override {
    if (get(key)) changes_.erase(key);
  }
  void clear() override { changes_.clear(); }
  std::uint64_t size() override;
  bool empty() override;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget,
                     const record_callback& visit) override;
  std::uint64_t revision(std::string_view key) override;

  std::vector<change> take_changes() { return changes_.release(); }
  bool has_changes() const { return !changes_.empty(); }
  bool only_erases() const { return changes_.has_only_deletes(); }
  std::size_t bytes() const { return changes_.bytes(); }  ///< of what it changes
  /// Digests of the records that it changes.
  struct digests {
    std::uint64_t before, after;
  };
  digests changed_record_digests();  ///< all 0 when it clears everything
  /// What must be committed before anybody is told what this request has seen; nullopt: everything
  /// that was executed before it.
  std::optional<log_index> required_commit() const {
    return read_all_ ? std::nullopt : std::optional{required_commit_};
  }

 private:
  const uncommitted_state& base_;
  bool read_all_ = false;
  log_index required_commit_;
  request_changes changes_;
};

}  // namespace understudy
