#include "actors/leader_follower/requests/speculation.hpp"

#include "runtime/mutants.hpp"
#include "runtime/state/records_digest.hpp"

#include <algorithm>
#include <unordered_set>
#include <utility>

namespace us {

speculation::speculation(replica_store& store) : store_(store), marks_(store.epoch()) {
  if (mutant(bug::uncommitted_forgotten_by_leader)) return;
  for (const auto& waiting : store.waiting) {
    const auto& content = held_.emplace_back(entry{waiting.index, effects_of(waiting)}).content;
    for (const auto& c : content.changes) show(c, waiting.index);
    for (const auto& o : content.outcomes) show(o);
    for (const auto& m : content.sessions) show(m, waiting.index);
  }
}

speculation::seen speculation::look(std::string_view key) const {
  if (const auto* w = find_write(key)) {
    if (!w->value) return {std::nullopt, w->index};
    return {*w->value, w->index};
  }
  if (!cleared_.none()) return {std::nullopt, cleared_};
  return {store_.state->get(key), {}};
}

std::uint64_t speculation::size() const {
  const bool seen = cleared_.none();
  auto count = seen ? store_.state->size() : 0;
  for (const auto& shard : writes_)
    for (const auto& [key, w] : shard) {
      const bool was = seen && store_.state->get(key).has_value();
      count += static_cast<std::uint64_t>(w.value.has_value()) - static_cast<std::uint64_t>(was);
    }
  return count;
}

bool speculation::empty() const {
  if (cleared_.none() && store_.state->size() > writes()) return false;
  return size() == 0;
}

std::size_t speculation::writes() const {
  std::size_t sum = 0;
  for (const auto& shard : writes_) sum += shard.size();
  return sum;
}

const speculation::written* speculation::find_write(std::string_view key) const {
  const auto& near = writes_[shard_of(key)];
  const auto at = near.find(key);
  return at == near.end() ? nullptr : &at->second;
}

/// The state decides how far it goes; without it, a part of the slots is a piece.
std::uint32_t speculation::scan(std::uint32_t from, scan_budget& budget,
                                const show_record& f) const {
  constexpr auto shard_slots = state::slots / shard_count;
  if (from >= state::slots) return 0;
  auto next = (from / shard_slots + 1) * shard_slots % state::slots;
  if (cleared_.none())
    next = store_.state->scan(from, budget, [&](std::string_view key, std::string_view value) {
      if (find_write(key) == nullptr) f(key, value);
    });
  const auto end = next == 0 ? state::slots : next;
  for (auto shard = from / shard_slots; shard * shard_slots < end; ++shard)
    for (const auto& [key, w] : writes_[shard]) {
      const auto slot = state::slot_of(key);
      if (!w.value || slot < from || slot >= end) continue;
      f(key, *w.value);
      budget.spend(1);
    }
  return next;
}

bool speculation::knows(session_id session) const {
  return store_.sessions.known(session) || sessions_.contains(session);
}

request_sequence speculation::first_open(session_id session) const {
  auto at = sessions_.find(session);
  auto committed = store_.sessions.first_open(session);
  return at == sessions_.end() ? committed : std::max(committed, at->second.first_open);
}

const std::string* speculation::find(session_id session, request_sequence sequence) const {
  auto at = replies_.find(session);
  const auto* waiting = at == replies_.end() ? nullptr : at->second.find(sequence);
  if (waiting != nullptr && !mutant(bug::retry_of_uncommitted_executed)) return *waiting;
  return store_.sessions.find(session, sequence);
}

entry_content& speculation::open(log_index index) {
  if (!std::exchange(open_, true)) held_.push_back({index, {}});
  return held_.back().content;
}

void speculation::add(change c, log_index index) {
  auto& changes = open(index).changes;
  changes.push_back(std::move(c));
  show(changes.back(), index);
}

const std::string* speculation::add(request_outcome o, log_index index) {
  auto& outcomes = open(index).outcomes;
  outcomes.push_back(std::move(o));
  show(outcomes.back());
  return &outcomes.back().reply;
}

void speculation::add(const session_mark& m, log_index index) {
  open(index).sessions.push_back(m);
  show(m, index);
}

void speculation::add(early_request r, capnp::MessageBuilder& body, log_index index) {
  auto& content = open(index);
  r.body_begin = content.bodies.size();
  append_bytes(content.bodies, body);
  r.body_end = content.bodies.size();
  content.early.push_back(r);
}

const entry_content& speculation::close(std::int64_t made_ms, node_id leader) {
  auto& content = held_.back().content;
  content.made_ms = made_ms;
  content.leader = leader;
  open_ = false;
  return content;
}

void speculation::show(const change& c, log_index index) {
  if (c.kind == change_kind::cleared) {
    for (auto& shard : writes_) shard.clear();
    cleared_ = index;
    marks_.cleared();
    return;
  }
  marks_.changed(c.key);
  auto& near = writes_[shard_of(c.key)];
  auto [at, added] = near.try_emplace(c.key);
  if (!added) {  // the key so far is one of an entry that goes before this one does
    auto node = near.extract(at);
    node.key() = c.key;
    at = near.insert(std::move(node)).position;
  }
  const bool is = c.kind == change_kind::put;
  at->second = {is ? std::optional<std::string_view>{c.value} : std::nullopt, index};
}

void speculation::show(const request_outcome& o) {
  replies_[o.session].put(o.sequence, &o.reply);
}

void speculation::show(const session_mark& m, log_index index) {
  sessions_.insert_or_assign(m.session, open_session{m.first_open, index});
}

void speculation::committed(log_index index) {
  if (cleared_ <= index) cleared_ = {};
  while (!held_.empty() && held_.front().index <= index) {
    const auto& content = held_.front().content;
    for (const auto& c : content.changes) {
      auto& near = writes_[shard_of(c.key)];
      if (auto at = near.find(c.key); at != near.end() && at->second.index <= index) near.erase(at);
    }
    for (const auto& o : content.outcomes) {
      auto at = replies_.find(o.session);
      if (at == replies_.end()) continue;
      at->second.erase(o.sequence);
      if (at->second.empty()) replies_.erase(at);
    }
    for (const auto& m : content.sessions) {
      auto at = sessions_.find(m.session);
      if (at != sessions_.end() && at->second.index <= index) sessions_.erase(at);
    }
    held_.pop_front();
  }
}

record_bytes transaction::get(std::string_view key) {
  if (const auto* own = made_.find(key)) {
    if (own->kind != change_kind::put) return std::nullopt;
    return std::string_view{own->value};
  }
  if (made_.cleared()) return std::nullopt;
  auto found = base_.look(key);
  seen_ = std::max(seen_, found.written_by);
  return std::move(found.bytes);
}

std::uint64_t transaction::mark(std::string_view key) {
  if (made_.cleared() || made_.find(key) != nullptr) return 0;
  const auto found = base_.look(key);
  seen_ = std::max(seen_, found.written_by);
  return base_.mark(key, found.bytes.has_value());
}

transaction::digests transaction::changed_records() {
  if (made_.cleared()) return {};
  records_digest before;
  records_digest after;
  std::unordered_set<std::string_view> met;
  for (const auto& c : made_.all()) {
    if (!met.insert(c.key).second) continue;
    before.add(c.key, base_.get(c.key));
    after.add(c.key, get(c.key));
  }
  return {before.value(), after.value()};
}

std::uint64_t transaction::size() {
  seen_all_ = true;
  std::uint64_t count = made_.cleared() ? 0 : base_.size();
  made_.each_newest([&](const change& each) {
    const bool was = !made_.cleared() && base_.get(each.key).has_value();
    const bool is = each.kind == change_kind::put;
    count += static_cast<std::uint64_t>(is) - static_cast<std::uint64_t>(was);
  });
  return count;
}

bool transaction::empty() {
  seen_all_ = true;
  return made_.empty() ? base_.empty() : size() == 0;
}

std::uint32_t transaction::scan(std::uint32_t from, scan_budget& budget, const show_record& f) {
  seen_all_ = true;
  std::uint32_t next = 0;
  if (!made_.cleared())
    next = base_.scan(from, budget, [&](std::string_view key, std::string_view value) {
      if (made_.find(key) == nullptr) f(key, value);
    });
  made_.each_newest([&](const change& each) {
    const auto slot = state::slot_of(each.key);
    if (each.kind == change_kind::put && slot >= from && (next == 0 || slot < next))
      f(each.key, each.value);
  });
  return next;
}

}  // namespace us
