// What a replica takes of the others' entries.
#include "actors/multi_writer/exchange.hpp"
#include "messages/text.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace us::multi_writer {

bool exchange::has_room_for(message::EntryBundles::Reader entries) const {
  if (!store_.log().full()) return true;
  std::size_t bytes = 0;
  for (auto bundle : entries.getBundles()) bytes += bundle.size() + 64;  // and its record's header
  return entries.getFrees() && store_.has_room(bytes);
}

void exchange::take(const frame& f, const sender& from) {
  opened_frame opened{f};
  const auto entries = opened.body<message::EntryBundles>();
  auto* peer = find(from.node);
  if (peer == nullptr || !has_room_for(entries)) return;
  if (entries.getRun() != 0 && entries.getRun() != peer->run) return;
  (void)store_.flush_batch();  // what is appended from here on has come from the peer
  auto newest = store_.log().last_index();
  // A small part of a frame is copied: it would keep more memory than the log counts.
  for (auto bundle : entries.getBundles())
    if (bundle.size() > f.size() / 2)
      take({text_of(bundle), std::make_shared<const frame>(f)});
    else
      take(std::make_shared<const std::string>(text_of(bundle)));
  while (newest < store_.log().last_index()) {
    newest = newest.next();
    peer->received.advance_to(store_.contents().at(newest).end());
  }
  retry_early();
  for (auto& each : peers_) settle(each);
  for (const auto& each : std::exchange(conflicts_, {})) calls_.conflict(each);
  if (const auto reason = std::exchange(rejection_reason_, {}); !reason.empty())
    self_.node().ports.log->write(
        severity::error, "entries_refused",
        {{"service", group_.name()}, {"from", self_.node().name_of(from.node)}, {"why", reason}});
  if (entries.getWaits()) asked_.emplace_back(from.node, store_.log().last_index());
  durable();
}

void exchange::take(entry_bytes bundle) {
  const auto ended = store_.take(bundle, conflicts_);
  if (!ended.wrong.empty()) rejection_reason_ = ended.wrong;
  if (ended.early.none()) return;
  const auto size = bundle->size();
  // Some may wait for what nobody has any more. The others come again.
  if (early_bytes_ + size > group_.limits.early_bytes) forget_early();
  if (early_[ended.early.origin].emplace(ended.early.number, std::move(bundle)).second)
    early_bytes_ += size;
}

void exchange::forget_early() {
  early_.clear();
  early_bytes_ = 0;
}

/// Those of one origin build on each other: only the first can have become possible.
void exchange::retry_early() {
  for (bool more = true; more;) {
    more = false;
    for (auto origin = early_.begin(); origin != early_.end();) {
      auto& waiting = origin->second;
      while (!waiting.empty()) {
        auto first = waiting.begin();
        const auto ended = store_.take(first->second, conflicts_);
        more = more || ended.applied;
        if (ended.early.number == first->first) break;
        auto bundle = std::move(first->second);
        waiting.erase(first);
        if (ended.early.none())
          early_bytes_ -= bundle->size();
        else if (!waiting.emplace(ended.early.number, bundle).second)
          early_bytes_ -= bundle->size();
      }
      origin = waiting.empty() ? early_.erase(origin) : std::next(origin);
    }
  }
}

void exchange::durable() {
  const auto synced = store_.log().durable_index();
  for (auto& each : peers_)
    if (std::erase_if(asked_, [&](const auto& one) {
          return one.first == each.id && one.second <= synced;
        }) > 0)
      tell(each);
}

}  // namespace us::multi_writer
