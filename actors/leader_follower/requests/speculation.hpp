#pragma once
/// What a leader has executed but not yet committed, over the committed state: requests are
/// executed against this, one after another, without waiting for each other's commit.
///
/// Dropped as a whole when the leader retires; shrinks as its entries commit. Owns the contents of
/// these entries, also of the one that is being made. Keys and values that it finds are views of
/// them.

#include "actors/leader_follower/replication/entry.hpp"
#include "actors/leader_follower/requests/record_marks.hpp"
#include "actors/leader_follower/store.hpp"
#include "actors/replica/by_sequence.hpp"
#include "runtime/service/record.hpp"

#include <array>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace us {

class speculation {
 public:
  explicit speculation(replica_store& store);

  // -- the records as they will be
  struct seen {
    record_bytes bytes;
    log_index written_by;  ///< the entry, not committed yet, that made it so; 0: it is committed
  };
  seen look(std::string_view key) const;
  record_bytes get(std::string_view key) const { return look(key).bytes; }
  /// See record_marks.
  std::uint64_t mark(std::string_view key, bool exists) const { return marks_.of(key, exists); }
  std::uint64_t size() const;  ///< costs a lookup for each key that was written ahead
  bool empty() const;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) const;

  // -- the sessions as they will be
  bool knows(session_id session) const;
  request_sequence first_open(session_id session) const;
  const std::string* find(session_id session, request_sequence sequence) const;
  bool committed_reply(session_id session, request_sequence sequence) const {
    return store_.sessions.find(session, sequence) != nullptr;
  }

  log_index commit() const { return store_.commit; }
  group_time& time() { return store_.time; }

  /// What was refused; outlives this leadership.
  rejected_requests& rejected() { return store_.rejected; }

  // -- the entry that is being made, which will be the one at `index`
  void add(change c, log_index index);
  /// Where its reply is until the entry is committed.
  const std::string* add(request_outcome o, log_index index);
  void add(const session_mark& m, log_index index);
  /// `body`: what it asked; the entry keeps a copy.
  void add(early_request r, capnp::MessageBuilder& body, log_index index);
  /// Null: there is nothing in it yet.
  const entry_content* being_made() const { return open_ ? &held_.back().content : nullptr; }
  /// It is complete. Valid until it is committed.
  const entry_content& close(std::int64_t made_ms, node_id leader);

  /// The entry has been applied to the store: forgets what it still holds of it.
  void committed(log_index index);

 private:
  struct written {
    std::optional<std::string_view> value;  ///< nullopt: erased
    log_index index;
  };
  struct entry {
    log_index index;
    entry_content content;
  };
  struct open_session {
    request_sequence first_open;
    log_index index;
  };

  using written_keys = std::unordered_map<std::string_view, written>;
  static constexpr std::uint32_t shard_count = 32;

  entry_content& open(log_index index);
  void show(const change& c, log_index index);
  void show(const request_outcome& o);
  void show(const session_mark& m, log_index index);
  static std::uint32_t shard_of(std::string_view key) {
    return state::slot_of(key) / (state::slots / shard_count);
  }
  const written* find_write(std::string_view key) const;
  std::size_t writes() const;

  replica_store& store_;
  std::deque<entry> held_;  ///< in the order of the log
  bool open_ = false;       ///< the last one is being made
  // Each key and value is a view of the entry that wrote it last. By parts of the slots: a walk
  // looks through those of its own part only.
  std::array<written_keys, shard_count> writes_;
  log_index cleared_;  ///< the state below is hidden since this entry; 0: it is not
  std::unordered_map<session_id, by_sequence<const std::string*>> replies_;
  std::unordered_map<session_id, open_session> sessions_;
  mutable record_marks marks_;  ///< who asks for one changes no record
};

/// One request's view: what it changes is kept apart until it has succeeded.
class transaction final : public request_records {
 public:
  transaction(const speculation& base, std::int64_t now_ms, const partition_id& partition = {})
      : request_records(now_ms, partition), base_(base) {}

  record_bytes get(std::string_view key) override;
  void put(std::string_view key, std::string value) override {
    made_.put(key, std::move(value), true);  // whether it was is of no account with one leader
  }
  void erase(std::string_view key) override {
    if (get(key)) made_.erase(key);
  }
  void clear() override { made_.clear(); }
  std::uint64_t size() override;
  bool empty() override;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) override;
  std::uint64_t mark(std::string_view key) override;

  std::vector<change> take() { return made_.take(); }
  bool changed() const { return !made_.empty(); }
  bool only_erases() const { return made_.only_erases(); }
  std::size_t bytes() const { return made_.bytes(); }  ///< of what it changes
  /// Digests of the records that it changes.
  struct digests {
    std::uint64_t before, after;
  };
  digests changed_records();  ///< all 0 when it clears everything
  /// What must be committed before anybody is told what this request has seen; nullopt: everything
  /// that was executed before it.
  std::optional<log_index> seen() const { return seen_all_ ? std::nullopt : std::optional{seen_}; }

 private:
  const speculation& base_;
  bool seen_all_ = false;
  log_index seen_;
  request_changes made_;
};

}  // namespace us
