// A request sees three layers, newest first: its own changes (request_view), the uncommitted
// entries (uncommitted_state), and the committed records.
//
// `entries_` owns the contents of the uncommitted entries. The *index* (`writes_`, `replies_` and
// `sessions_`) points into them, so that a lookup needs no search through the entries.
// add_to_index() fills it, and on_applied() removes an entry once the committed records have it.
//
// A scan goes through the *slots*, which are ranges of key hashes. It returns the slot at which to
// continue, or 0 at the end.
#include "actors/replication/leader_follower/requests/uncommitted_state.hpp"

#include "runtime/storage/state/records_digest.hpp"

#include <algorithm>
#include <unordered_set>
#include <utility>

namespace understudy::raft {

uncommitted_state::uncommitted_state(replica_store& store)
    : store_(store), revisions_(store.epoch()) {
  if (store.memory) keys_.charge_to(store.memory);

  // A new leader inherits entries that are not applied yet. They will be committed with its first
  // entry, so its requests must see them.
  for (const auto& pending : store.unapplied) {
    const auto& content = entries_.emplace_back(entry{pending.index, effects_of(pending)}).content;
    for (const auto& each : content.changes) add_to_index(each, pending.index);
    for (const auto& each : content.outcomes) add_to_index(each);
    for (const auto& each : content.sessions) add_to_index(each, pending.index);
  }
}

uncommitted_state::lookup_result uncommitted_state::lookup(std::string_view key) const {
  // The newest layer that knows the key decides: a write, a clear, or the committed state.
  if (const auto* write = find_write(key)) {
    if (!write->value) return {std::nullopt, write->index};
    return {*write->value, write->index};
  }
  if (!cleared_index_.is_none()) return {std::nullopt, cleared_index_};
  return {store_.state->get(key), {}};
}

std::uint64_t uncommitted_state::size() const {
  const bool base_visible = cleared_index_.is_none();
  auto count = base_visible ? store_.state->size() : 0;
  for (const auto& shard : writes_)
    for (const auto& [key, write] : shard) {
      const bool existed = base_visible && store_.state->get(key).has_value();
      if (write.value && !existed) ++count;
      if (!write.value && existed) --count;
    }
  return count;
}

bool uncommitted_state::empty() const {
  // Each uncommitted write erases at most one record. If there are more committed records than
  // writes, some must remain, and the expensive count is not needed.
  if (cleared_index_.is_none() && store_.state->size() > write_count()) return false;
  return size() == 0;
}

std::size_t uncommitted_state::write_count() const {
  std::size_t sum = 0;
  for (const auto& shard : writes_) sum += shard.size();
  return sum;
}

const uncommitted_state::pending_write* uncommitted_state::find_write(std::string_view key) const {
  const auto& shard_writes = writes_[shard_of(key)];
  if (shard_writes.empty()) return nullptr;  // Saves the hash.
  const auto it = shard_writes.find(key);
  return it == shard_writes.end() ? nullptr : &it->second;
}

/// Visits one range of slots. The scan of the committed records decides where that range ends. If
/// an uncommitted clear hides those records, the range ends with the shard that contains `from`.
std::uint32_t uncommitted_state::scan(std::uint32_t from, scan_budget& budget,
                                      const record_callback& visit) const {
  constexpr auto shard_slots = state::slot_count / shard_count;
  if (from >= state::slot_count) return 0;

  // Visit the committed records that no uncommitted write hides. A result of 0 ends the scan.
  auto next = (from / shard_slots + 1) * shard_slots % state::slot_count;
  if (cleared_index_.is_none())
    next = store_.state->scan(from, budget, [&](std::string_view key, std::string_view value) {
      if (find_write(key) == nullptr) visit(key, value);
    });

  // Visit the uncommitted records of the same slots.
  const auto end = next == 0 ? state::slot_count : next;
  for (auto shard = from / shard_slots; shard * shard_slots < end; ++shard)
    for (const auto& [key, write] : writes_[shard]) {
      const auto slot = state::slot_of(key);
      if (!write.value || slot < from || slot >= end) continue;
      visit(key, *write.value);
      budget.spend(1);
    }
  return next;
}

void uncommitted_state::read_range(const key_range& range, const range_visitor& visit) const {
  const auto load_changed = [this](std::string_view key) { return get(key); };
  read_through_overlay(ordered_writes_, range, visit, load_changed,
                       [&](const range_visitor& below) {
                         if (cleared_index_.is_none()) store_.state->read_range(range, below);
                       });
}

bool uncommitted_state::has_session(session_id session) const {
  return store_.sessions.contains(session) || sessions_.contains(session);
}

request_sequence uncommitted_state::first_open(session_id session) const {
  auto it = sessions_.find(session);
  auto committed = store_.sessions.first_open(session);
  return it == sessions_.end() ? committed : std::max(committed, it->second.first_open);
}

const std::string* uncommitted_state::find_reply(session_id session,
                                                 request_sequence sequence) const {
  auto it = replies_.find(session);
  const auto* pending = it == replies_.end() ? nullptr : it->second.find(sequence);
  if (pending != nullptr) return *pending;
  return store_.sessions.find(session, sequence);
}

std::optional<idempotent_outcome> uncommitted_state::find_key(std::uint64_t key) const {
  // The session of a key has exactly one reply.
  const auto session = idempotency_session(key);
  const auto pending = replies_.find(session);
  if (pending == replies_.end()) return store_.sessions.find_key(session);
  return idempotent_outcome::decode(*pending->second.begin()->second);
}

entry_content& uncommitted_state::ensure_open_entry(log_index index) {
  if (!has_open_entry_) {
    if (spare_.empty()) spare_.emplace_back();
    spare_.front().index = index;
    entries_.splice(entries_.end(), spare_);
    has_open_entry_ = true;
  }
  return entries_.back().content;
}

void uncommitted_state::add(change c, log_index index) {
  auto& changes = ensure_open_entry(index).changes;
  changes.push_back(std::move(c));
  add_to_index(changes.back(), index);
}

const std::string* uncommitted_state::add(request_outcome outcome, log_index index) {
  auto& outcomes = ensure_open_entry(index).outcomes;
  outcomes.push_back(std::move(outcome));
  add_to_index(outcomes.back());
  return &outcomes.back().reply;
}

void uncommitted_state::add(const session_update& update, log_index index) {
  ensure_open_entry(index).sessions.push_back(update);
  add_to_index(update, index);
}

void uncommitted_state::add(async_request request, capnp::MessageBuilder& body, log_index index) {
  auto& content = ensure_open_entry(index);
  request.body_begin = content.async_bodies.size();
  append_bytes(content.async_bodies, body);
  request.body_end = content.async_bodies.size();
  content.async_requests.push_back(request);
}

const entry_content& uncommitted_state::seal_entry(std::int64_t created_ms, node_id leader) {
  auto& content = entries_.back().content;
  content.created_ms = created_ms;
  content.leader = leader;
  has_open_entry_ = false;
  return content;
}

void uncommitted_state::add_to_index(const change& c, log_index index) {
  // A clear hides all earlier writes, committed or not.
  if (c.kind == change_kind::cleared) {
    for (auto& shard : writes_) shard.clear();
    ordered_writes_.clear();
    cleared_index_ = index;
    revisions_.on_cleared();
    return;
  }

  revisions_.on_changed(c.key);
  auto& shard_writes = writes_[shard_of(c.key)];
  auto [it, added] = shard_writes.try_emplace(c.key);

  // The map's key points into an older entry, which will be freed first, so point it at this one.
  if (!added) {
    auto node = shard_writes.extract(it);
    node.key() = c.key;
    it = shard_writes.insert(std::move(node)).position;
  }

  const bool exists = c.kind == change_kind::put;
  it->second = {exists ? std::optional<std::string_view>{c.value} : std::nullopt, index};
  if (is_ordered_key(c.key)) ordered_writes_[c.key] = exists;
}

void uncommitted_state::add_to_index(const request_outcome& outcome) {
  replies_[outcome.session].put(outcome.sequence, &outcome.reply);
  if (is_idempotency_session(outcome.session))
    keys_.add(idempotent_outcome::decode(outcome.reply).owner,
              idempotency_table::overhead_bytes + outcome.reply.size());
}

void uncommitted_state::add_to_index(const session_update& update, log_index index) {
  sessions_.insert_or_assign(update.session, session_state{update.first_open, index});
}

void uncommitted_state::on_applied(log_index index) {
  if (cleared_index_ <= index) cleared_index_ = {};
  while (!entries_.empty() && entries_.front().index <= index) {
    const auto& content = entries_.front().content;
    for (const auto& each : content.changes) remove_from_index(each, index);
    for (const auto& each : content.outcomes) remove_from_index(each);
    for (const auto& each : content.sessions) remove_from_index(each, index);
    // The indexes point into the entry, so it goes last.
    drop_oldest_entry();
  }
}

/// A large entry is not kept as the spare one, because its containers would keep their capacity.
void uncommitted_state::drop_oldest_entry() {
  constexpr std::size_t spare_items_max = 64;
  auto& content = entries_.front().content;
  const auto items = content.changes.size() + content.outcomes.size() + content.sessions.size();
  if (!spare_.empty() || items > spare_items_max || !content.async_requests.empty()) {
    entries_.pop_front();
    return;
  }

  // seal_entry() overwrites the other fields that this class sets.
  content.changes.clear();
  content.outcomes.clear();
  content.sessions.clear();
  spare_.splice(spare_.end(), entries_, entries_.begin());
}

void uncommitted_state::remove_from_index(const change& applied, log_index index) {
  // If a later entry has written the key again, that write must stay visible.
  auto& shard_writes = writes_[shard_of(applied.key)];
  const auto it = shard_writes.find(applied.key);
  if (it == shard_writes.end() || it->second.index > index) return;
  shard_writes.erase(it);
  if (is_ordered_key(applied.key)) ordered_writes_.erase(applied.key);
}

void uncommitted_state::remove_from_index(const request_outcome& outcome) {
  // The committed table accounts for the memory of the key from now on.
  if (is_idempotency_session(outcome.session))
    keys_.remove(idempotent_outcome::decode(outcome.reply).owner,
                 idempotency_table::overhead_bytes + outcome.reply.size());

  const auto it = replies_.find(outcome.session);
  if (it == replies_.end()) return;
  it->second.erase(outcome.sequence);
  if (it->second.empty()) replies_.erase(it);
}

void uncommitted_state::remove_from_index(const session_update& update, log_index index) {
  const auto it = sessions_.find(update.session);
  if (it != sessions_.end() && it->second.index <= index) sessions_.erase(it);
}

record_bytes request_view::get(std::string_view key) {
  // A request sees its own changes first.
  if (const auto* local_change = changes_.find(key)) {
    if (local_change->kind != change_kind::put) return std::nullopt;
    return std::string_view{local_change->value};
  }
  if (changes_.is_cleared()) return std::nullopt;

  // The reply must wait for the commit of the entry whose value it has seen.
  auto found = base_.lookup(key);
  required_commit_ = std::max(required_commit_, found.written_by);
  return std::move(found.bytes);
}

bool request_view::adds_data() const {
  return changes_.adds_data([this](std::string_view key) {
    const auto found = base_.lookup(key);
    return found.bytes ? std::optional{found.bytes->size()} : std::nullopt;
  });
}

std::uint64_t request_view::revision(std::string_view key) {
  // A record that this request has changed has no revision yet.
  if (changes_.is_cleared() || changes_.find(key) != nullptr) return 0;
  const auto found = base_.lookup(key);
  required_commit_ = std::max(required_commit_, found.written_by);
  return base_.revision(key, found.bytes.has_value());
}

request_view::digests request_view::changed_record_digests() {
  if (changes_.is_cleared()) return {};
  records_digest before;
  records_digest after;
  std::unordered_set<std::string_view, keyed_hash> visited;
  for (const auto& c : changes_.all()) {
    if (!visited.insert(c.key).second) continue;
    before.add(c.key, base_.get(c.key));
    after.add(c.key, get(c.key));
  }
  return {before.value(), after.value()};
}

std::uint64_t request_view::size() {
  read_all_ = true;
  std::uint64_t count = changes_.is_cleared() ? 0 : base_.size();
  changes_.for_each_latest([&](const change& each) {
    const bool existed = !changes_.is_cleared() && base_.get(each.key).has_value();
    const bool exists = each.kind == change_kind::put;
    if (exists && !existed) ++count;
    if (existed && !exists) --count;
  });
  return count;
}

bool request_view::empty() {
  read_all_ = true;
  return changes_.empty() ? base_.empty() : size() == 0;
}

void request_view::read_range(const key_range& range, const range_visitor& visit) {
  read_all_ = true;  // The absence of a key may depend on any uncommitted entry.
  changes_.read_range(base_, range, visit);
}

std::uint32_t request_view::scan(std::uint32_t from, scan_budget& budget,
                                 const record_callback& visit) {
  read_all_ = true;

  // Visit the records that this request has not changed, and then its own records in the same
  // slots.
  std::uint32_t next = 0;
  if (!changes_.is_cleared())
    next = base_.scan(from, budget, [&](std::string_view key, std::string_view value) {
      if (changes_.find(key) == nullptr) visit(key, value);
    });
  changes_.for_each_latest([&](const change& each) {
    const auto slot = state::slot_of(each.key);
    const bool is_in_step = slot >= from && (next == 0 || slot < next);
    if (each.kind == change_kind::put && is_in_step) visit(each.key, each.value);
  });
  return next;
}

}  // namespace understudy::raft
