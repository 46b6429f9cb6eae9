#include "tests/actors/replication/leader_follower/simulated/loss_reconciliation.hpp"

#include <understudy/record.hpp>

#include <set>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

namespace {

journaled_loss to_journaled_loss(const loss& what) {
  journaled_loss journaled{what.key, what.kind, loss_state::LOST,
                           what.keys.empty() ? "" : what.keys.front(), 0};
  if (what.kind != loss_kind::ACKNOWLEDGED) return journaled;
  capnp::FlatArrayMessageReader reader{as_words(what.body)};
  journaled.item = reader.getRoot<AppendOnce>().getItem();
  return journaled;
}

std::string name_of(std::uint64_t item) {
  return "item " + std::to_string(item);
}

/// Inserts the items of all lists into `items`. Returns an error text if an item appears twice.
std::optional<std::string> collect(const final_lists& there, std::set<std::uint64_t>& items) {
  for (const auto& [key, list] : there)
    for (auto item : list)
      if (!items.insert(item).second) return key + ": " + name_of(item) + " was executed twice";
  return std::nullopt;
}

/// Returns an error text if the journaled state of a loss contradicts the final lists.
std::optional<std::string> check(const journaled_loss& journaled, bool there, bool power_lost) {
  const auto what = name_of(journaled.item) + " (epoch " + to_string(journaled.key.epoch) +
                    ", entry " + to_string(journaled.key.index) + ")";
  const bool gone =
      journaled.state == loss_state::LOST || journaled.state == loss_state::WITHOUT_EFFECT;
  if (gone && there)
    return what + " is journaled as " + to_string(journaled.state) + " but is present";
  const bool back =
      journaled.state == loss_state::SURVIVED || journaled.state == loss_state::EXECUTED_AGAIN;
  if (back && !there && !power_lost)
    return what + " is journaled as " + to_string(journaled.state) + " but is missing";
  return std::nullopt;
}

}  // namespace

result<std::vector<journaled_loss>> read_journaled_losses(disk& where,
                                                          const std::string& directory) {
  std::map<loss_key, journaled_loss> all;
  auto read =
      read_loss_files(where, directory,
                      {[&](const loss& what) { all.emplace(what.key, to_journaled_loss(what)); },
                       [&](const loss_update& update) {
                         if (auto at = all.find(update.key); at != all.end())
                           at->second.state = update.state;
                       }});
  if (!read) return read.error();
  std::vector<journaled_loss> losses;
  for (auto& [key, journaled] : all) losses.push_back(std::move(journaled));
  return losses;
}

std::optional<std::string> reconcile_losses(
    const list_history& history, const final_lists& there,
    const std::map<std::string, std::vector<journaled_loss>>& journals, bool power_lost) {
  std::set<std::uint64_t> items;
  if (auto violation = collect(there, items)) return violation;
  std::set<std::uint64_t> lost;
  for (const auto& [node, losses] : journals)
    for (const auto& journaled : losses) {
      if (journaled.kind != loss_kind::ACKNOWLEDGED) continue;
      if (auto violation = check(journaled, items.contains(journaled.item), power_lost))
        return "the loss journal of " + node + ": " + *violation;
      if (journaled.state != loss_state::SURVIVED && journaled.state != loss_state::EXECUTED_AGAIN)
        lost.insert(journaled.item);
    }
  for (const auto& o : history.operations()) {
    if (o.item == 0) continue;
    const bool is_there = items.contains(o.item);
    if (o.outcome == outcome_kind::rejected && is_there)
      return o.key + ": " + name_of(o.item) + " was rejected (" + o.reason + ") and yet executed";
    const bool appended =
        o.outcome == outcome_kind::done && !o.seen.empty() && o.seen.back() == o.item;
    if (!appended || is_there || power_lost) continue;
    if (!o.is_async)
      return o.key + ": " + name_of(o.item) + " was acknowledged by a majority and is lost";
    if (!lost.contains(o.item))
      return o.key + ": acknowledged " + name_of(o.item) + " is lost and in no loss journal";
  }
  return std::nullopt;
}

}  // namespace understudy::test
