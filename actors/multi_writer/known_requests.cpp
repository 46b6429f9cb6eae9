#include "actors/multi_writer/known_requests.hpp"

#include "runtime/mutants.hpp"

#include <utility>

namespace us::multi_writer {

by_sequence<known_requests::run>::iterator known_requests::session::from(
    request_sequence sequence) const {
  const auto earlier = [sequence](const auto& each) {
    return each.first.value + (each.second.count - 1) < sequence.value;
  };
  if (ended.empty() || earlier(ended.end()[-1])) return ended.end();
  return std::partition_point(ended.begin(), ended.end(), earlier);
}

const std::pair<request_sequence, known_requests::run>* known_requests::session::with(
    request_sequence sequence) const {
  const auto at = from(sequence);
  return at != ended.end() && std::max(at->first, first_open) <= sequence ? &*at : nullptr;
}

bool known_requests::note(const crdt::entry& applied, const request_notes& of) {
  if (!of.reply || mutant(bug::executed_elsewhere_forgotten)) return false;
  const auto& reply = *of.reply;
  if (last_ == nullptr || last_->reply != reply.reply)
    last_ = std::make_shared<const cached_reply>(
        cached_reply{message::Outcome::DONE, message::Reason::NONE, {}, std::string{reply.reply}});
  if (reply.name != 0) put_named(reply.name, {last_, applied.id, reply.mark});
  auto& in = touch(of.session, applied.timestamp);
  advance(in, reply.first_open);
  if (extend(in, of.sequence, applied.id)) return true;
  put(in, of.sequence, {last_, applied.id});
  shrink();
  return true;
}

void known_requests::keep(session_id which, request_sequence sequence, outcome what,
                          crdt::hlc_timestamp now) {
  put(touch(which, now), sequence, std::move(what));
  shrink();
}

void known_requests::advance(session_id which, request_sequence first_open) {
  if (const auto at = sessions_.find(which); at != sessions_.end()) advance(at->second, first_open);
}

known_requests::standing known_requests::look(session_id which, request_sequence sequence,
                                              crdt::hlc_timestamp born) const {
  if (const auto at = sessions_.find(which); at != sessions_.end()) {
    if (sequence < at->second.first_open) return standing::late;
    if (at->second.with(sequence) != nullptr) return standing::known;
  }
  const bool any = forgotten_until_ > crdt::hlc_timestamp{} && !mutant(bug::forgotten_executed);
  return any && born <= forgotten_until_ ? standing::forgotten : standing::fresh;
}

std::optional<known_requests::outcome> known_requests::find(session_id which,
                                                            request_sequence sequence) const {
  const auto at = sessions_.find(which);
  const auto* in = at == sessions_.end() ? nullptr : at->second.with(sequence);
  if (in == nullptr) return std::nullopt;
  auto found = in->second.first;
  found.by.number += sequence.value - in->first.value;
  return found;
}

const known_requests::outcome* known_requests::find_named(std::uint64_t name) const {
  const auto at = named_.find(name);
  return at == named_.end() ? nullptr : &at->second;
}

std::optional<request_sequence> known_requests::executed_from(session_id which,
                                                              request_sequence from) const {
  const auto in = sessions_.find(which);
  if (in == sessions_.end()) return std::nullopt;
  from = std::max(from, in->second.first_open);
  for (auto at = in->second.from(from); at != in->second.ended.end(); ++at)
    if (!at->second.first.by.none()) return std::max(from, at->first);
  return std::nullopt;
}

known_requests::session& known_requests::touch(session_id which, crdt::hlc_timestamp now) {
  const auto [at, added] = sessions_.try_emplace(which);
  auto& found = at->second;
  if (added)
    found.used = by_use_.insert(by_use_.end(), which);
  else if (by_use_.back() != which)
    by_use_.splice(by_use_.end(), by_use_, found.used);
  found.latest = std::max(found.latest, now);
  return found;
}

void known_requests::advance(session& in, request_sequence first_open) {
  if (first_open <= in.first_open) return;
  in.first_open = first_open;
  const auto open = in.from(first_open);
  for (auto at = in.ended.begin(); at != open; ++at) bytes_ -= cost(at->second.first);
  in.ended.erase_below(open == in.ended.end() ? first_open : open->first);
}

/// Adds a request that was answered with last_ to the newest run. False: it does not continue that.
bool known_requests::extend(session& in, request_sequence sequence, const crdt::dot& by) {
  if (in.ended.empty()) return false;
  const auto& [begin, newest] = in.ended.end()[-1];
  const crdt::dot next{newest.first.by.origin, newest.first.by.number + newest.count};
  if (newest.first.what != last_ || by != next || sequence <= begin ||
      sequence.value - begin.value != newest.count)
    return false;
  ++in.ended.newest().count;
  return true;
}

/// The first outcome stays: its client may have it. But what changed nothing here may have been
/// executed elsewhere.
void known_requests::put(session& in, request_sequence sequence, outcome what) {
  if (sequence < in.first_open) return;
  const auto* known = in.with(sequence);
  if (known != nullptr && !known->second.first.by.none()) return;
  if (known != nullptr) bytes_ -= cost(known->second.first);
  bytes_ += cost(what);
  in.ended.put(sequence, {std::move(what)});
}

void known_requests::put_named(std::uint64_t name, outcome what) {
  const auto bytes = cost(what);
  if (!named_.try_emplace(name, std::move(what)).second) return;
  names_.push_back(name);
  names_bytes_ += bytes;
  while (names_.size() > limits_.names_max ||
         (names_bytes_ > limits_.names_bytes_max && names_.size() > 1)) {
    const auto oldest = named_.find(names_.front());
    names_bytes_ -= cost(oldest->second);
    named_.erase(oldest);
    names_.pop_front();
  }
}

void known_requests::shrink() {
  while (sessions_.size() > limits_.sessions_max ||
         (bytes_ > limits_.bytes_max && !by_use_.empty())) {
    const auto oldest = sessions_.find(by_use_.front());
    forget_until(oldest->second.latest);
    for (const auto& [sequence, ended] : oldest->second.ended) bytes_ -= cost(ended.first);
    sessions_.erase(oldest);
    by_use_.pop_front();
  }
}

}  // namespace us::multi_writer
