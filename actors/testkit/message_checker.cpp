#include "actors/testkit/message_checker.hpp"

#include "runtime/entity/entity_host.hpp"
#include "runtime/entity/stored_record.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

void message_checker::observe(const commit_event& event) {
  const auto& owner = *event.node.entity_host->find_service(event.service);
  if (owner.is_multi_writer || !owner.has_entities()) return;
  for (const auto& change : event.changes)
    if (change.value) observe_record(event, change.key, *change.value);
  if (!event.is_reset) return;
  // A replica does not report the entries that it replays after a snapshot.
  std::uint32_t cursor = 0;
  do {
    scan_budget budget;
    cursor = event.records.scan(cursor, budget,
                                [&](auto key, auto value) { observe_record(event, key, value); });
  } while (cursor != 0);
}

void message_checker::observe_record(const commit_event& event, std::string_view key,
                                     std::string_view value) {
  using entities::section;
  const auto hidden = entities::hidden_key::parse(key);
  if (!hidden || violation_) return;
  const auto part = hidden->section;
  if (part != section::tail && part != section::head && part != section::inbox) return;
  const auto other = entities::channel_name::parse(hidden->name);
  const auto* other_service = event.node.entity_host->find_service(other.service);
  if (other_service == nullptr || other_service->is_multi_writer) return;

  auto from = fmt::format("{}/{}", event.service, event.partition.index);
  auto to = other.group();
  if (part == section::inbox) std::swap(from, to);
  auto& known = channels_[{from, to}];
  const entities::stored_position position{value};
  const auto number = position->getNumber();
  if (part == section::tail) known.sent = std::max(known.sent, number);
  if (event.records.get(restore_marker_key)) {  // A restore writes the positions in any order.
    if (part == section::inbox) known.handled = std::max(known.handled, number);
    return;
  }
  if (part == section::head && number > known.handled)
    violation_ =
        fmt::format("{} has erased message {}, but {} has committed the handling of only {}", from,
                    number, to, known.handled);
  if (part != section::inbox) return;
  if (number > known.sent)
    violation_ = fmt::format("{} has handled message {}, but {} has committed only {}", to, number,
                             from, known.sent);
  else if (position->getHandledCount() != number)
    violation_ = fmt::format("{} has run {} handlers for the first {} messages from {}", to,
                             position->getHandledCount(), number, from);
  known.handled = std::max(known.handled, number);
}

}  // namespace understudy
