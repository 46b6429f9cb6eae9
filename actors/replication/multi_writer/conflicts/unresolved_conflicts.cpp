#include "actors/replication/multi_writer/conflicts/unresolved_conflicts.hpp"

#include "actors/replication/multi_writer/conflicts/write_notes.hpp"
#include "actors/replication/multi_writer/requests/request_metadata.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

/// Returns the metadata of `source` without the request and its reply. The journal then lists the
/// write, but cannot replay it.
std::string metadata_without_body(const crdt::entry& source) {
  auto request = decode_metadata(source.metadata);
  if (!request) return {};
  request->type = 0;
  request->body = {};
  request->reply = {};
  return encode(*request);
}

}  // namespace

bool unresolved_conflicts::track(const std::string& key, bool from_log_start,
                                 const crdt::version_vector& stable_vector,
                                 log_index stable_index) {
  if (conflicts_.size() >= unresolved_max && !conflicts_.contains(key)) {
    ++incomplete_count_;
    return false;
  }

  // Choose where the search for the record's writes begins. Normally, the stable writes can be
  // skipped, because a new write is not concurrent with them. The whole log is searched if the
  // caller asks for that, or if writes that are not stable yet have already been compacted.
  const auto [position, added] = conflicts_.try_emplace(key);
  auto& conflict = position->second;
  const auto& directory = store_.log().directory();
  if (from_log_start || (added && !stable_vector.covers(directory.compacted_vector())))
    rewind(conflict);
  else if (added)
    conflict.next_index = std::max(stable_index.next(), directory.first());

  // The siblings are noted now, because a later write may replace them before the scan.
  conflict.updated_during_scan = true;
  (void)observe_siblings(key, conflict.history);
  return conflict.history.has_gap();
}

/// Makes the next scan search the whole log for the writes of `conflict`.
void unresolved_conflicts::rewind(unresolved_conflict& conflict) const {
  const auto& directory = store_.log().directory();
  conflict.next_index = directory.first();
  conflict.in_scan = false;

  // Undecided writes may have been compacted, so the history cannot be complete.
  if (!resolved_vector_.covers(directory.compacted_vector()))
    conflict.history.add_gap(directory.compacted_vector());
}

/// Adds a gap to the history if entries were compacted before a scan had read them.
void unresolved_conflicts::skip_compacted_entries(unresolved_conflict& conflict) const {
  const auto& directory = store_.log().directory();
  if (conflict.next_index >= directory.first()) return;
  conflict.history.add_gap(directory.compacted_vector());
  conflict.next_index = directory.first();
}

/// Adds the local siblings of the record to `history`. Returns the record's winner, or none.
crdt::dot unresolved_conflicts::observe_siblings(std::string_view key,
                                                 conflict_history& history) const {
  const auto& records = store_.records();
  const auto cells = records.open_cells(key);
  const auto whole = cells.find(crdt::whole_record_cell_id);
  if (!whole || whole->siblings.empty()) return {};

  const auto dot_of = records.tag_resolver();
  std::vector<crdt::dot> ids;
  for (const auto& each : whole->siblings) ids.push_back(dot_of(each.tag));
  // A single version is no conflict. Other nodes report their own losses.
  for (const auto& each : whole->siblings)
    if (ids.size() > 1 && std::string{records.info_of(each.tag).node} == node_)
      history.add_sibling(dot_of(each.tag), each.timestamp, node_, ids);
  return ids.front();  // The winner comes first.
}

log_index unresolved_conflicts::begin_scan() {
  const auto& directory = store_.log().directory();
  auto first = directory.last().next();
  scan_ = {};

  // While a batch is pending, the records are ahead of the log, and their winners cannot be used.
  const bool log_has_all_writes = store_.latest_index() == directory.last();
  for (auto& [key, conflict] : conflicts_) {
    skip_compacted_entries(conflict);
    if (conflict.updated_during_scan) {
      conflict.noted = store_.records().applied();
      if (const auto unnoted = std::exchange(conflict.first_unnoted, {}); !unnoted.is_none())
        conflict.next_index = std::clamp(unnoted, directory.first(), conflict.next_index);
    }
    first = std::min(first, conflict.next_index);
    conflict.history.begin_scan();
    scan_.history_bytes += conflict.history.bytes();
    conflict.in_scan = true;
    conflict.updated_during_scan = false;
    const auto winner = observe_siblings(key, conflict.history);
    conflict.winner = log_has_all_writes ? std::optional{winner} : std::nullopt;
  }
  return first;
}

void unresolved_conflicts::add_snapshot(const crdt::version_vector& horizon, log_index index) {
  for (auto& [key, conflict] : conflicts_)
    if (conflict.in_scan && index >= conflict.next_index) conflict.history.add_gap(horizon);
}

void unresolved_conflicts::add_entry(const crdt::entry& source, log_index index) {
  const auto metadata_for = [&](const unresolved_conflict& conflict) -> std::string {
    if (source.node != node_) return {};  // Other nodes report their own losses.
    const bool has_room = conflict.history.bytes() < history_bytes_max_;
    return has_room ? expand_metadata(source) : metadata_without_body(source);
  };
  const auto add = [&](unresolved_conflict& conflict, const crdt::change& change) {
    if (!conflict.in_scan || index < conflict.next_index) return;
    const auto bytes_before = conflict.history.bytes();
    auto effects = crdt::effects_of(change);
    auto notes = select_notes(conflict, source, change, index);
    if (source.node == node_ && !(effects.empty() && notes.empty()))
      if (auto extent = extent_note_of(source, change)) notes.push_back(std::move(*extent));
    for (auto& note : notes) effects.push_back({std::move(note), crdt::change_kind::merge});
    for (auto& effect : effects) {
      const bool resolves_siblings = change.resolves_siblings || !effect.path.empty();
      const bool can_be_lost = effect.kind != crdt::change_kind::merge ||
                               read_note(effect.path, note_kind::increment) ||
                               read_note(effect.path, note_kind::renewal);
      conflict.history.add_write({source.id, source.timestamp, std::string{source.node},
                                  change.base, source.context, effect.kind, resolves_siblings,
                                  std::move(effect.path),
                                  can_be_lost ? metadata_for(conflict) : ""});
    }

    // Every increment repeats fields. If all were added, a busy record could never be decided.
    if (conflict.history.has_erase_unseen_by(source.context) && crdt::repeats_fields(change))
      conflict.history.add_write({.id = source.id,
                                  .timestamp = source.timestamp,
                                  .node = std::string{source.node},
                                  .base = {},
                                  .context = source.context,
                                  .resolves_siblings = true,
                                  .path = std::string{repeated_fields_path}});
    charge_or_postpone(conflict, conflict.history.bytes() - bytes_before);
  };

  // A clear affects every record. Any other change affects the record of its key.
  for (const auto& change : source.changes) {
    if (change.kind == crdt::change_kind::base_vector) continue;
    if (change.kind == crdt::change_kind::clear)
      for (auto& [key, conflict] : conflicts_) add(conflict, change);
    else if (const auto found = conflicts_.find(change.key); found != conflicts_.end())
      add(found->second, change);
  }
}

/// Returns those notes of `change` that can matter for `conflict`.
std::vector<std::string> unresolved_conflicts::select_notes(unresolved_conflict& conflict,
                                                            const crdt::entry& source,
                                                            const crdt::change& change,
                                                            log_index index) const {
  auto notes = notes_of(change, group_.plans.find(change.key));
  std::erase_if(notes, [&](const std::string& note) {
    if (read_note(note, note_kind::repeated_entry))
      return !conflict.history.has_erase_unseen_by(source.context);

    // An increment overrides nothing, and other nodes report their own losses.
    const bool is_increment = read_note(note, note_kind::increment).has_value();
    if (is_increment && source.node != node_) return true;
    if (!is_increment && !read_note(note, note_kind::renewal)) return false;
    if (conflict.noted.covers(source.id)) return false;
    if (conflict.first_unnoted.is_none()) conflict.first_unnoted = index;
    return true;
  });
  return notes;
}

/// Counts the `added_bytes` by which the history of `conflict` has grown. If the histories are
/// full, leaves the conflict to a later scan. The first history that does not fit may overdraw the
/// limit instead, so that each scan completes at least one, however large.
void unresolved_conflicts::charge_or_postpone(unresolved_conflict& conflict,
                                              std::size_t added_bytes) {
  if (scan_.overdrawing == &conflict) return;
  scan_.history_bytes += added_bytes;
  if (scan_.history_bytes <= history_bytes_max_) return;

  scan_.history_bytes -= conflict.history.bytes();
  if (scan_.overdrawing == nullptr) {
    scan_.overdrawing = &conflict;
    return;
  }

  // The writes from before the scan stay, because the log may no longer hold them.
  conflict.history.undo_scan();
  scan_.history_bytes += conflict.history.bytes();
  conflict.in_scan = false;
  scan_.has_postponed = true;
}

void unresolved_conflicts::decide(log_index scanned_to, const crdt::version_vector& stable_vector,
                                  std::int64_t now_ms, std::vector<loss>& out) {
  std::map<loss_key, loss> losses;  // A request that lost several records is one loss.
  std::map<loss_key, std::uint64_t> wholly_lost_records;
  std::size_t history_bytes = 0;
  for (const auto& [key, conflict] : conflicts_)
    if (!conflict.in_scan) history_bytes += conflict.history.bytes();
  for (auto position = conflicts_.begin(); position != conflicts_.end();) {
    const auto current = position++;
    auto& [key, conflict] = *current;
    if (!conflict.in_scan) continue;

    // Collect the local requests that have lost.
    const auto decision = conflict.history.decide(stable_vector, conflict.winner);
    if (decision.incomplete) ++incomplete_count_;
    const auto* plan = group_.plans.find(key);
    const bool keeps_all_versions = plan != nullptr && (plan->needs_siblings || plan->custom_merge);
    for (const auto& [write, winning_node, records_of_whole] : decision.lost) {
      if (write.node != node_ || (keeps_all_versions && write.is_put())) continue;
      const auto winner = winning_node.empty() ? "another node" : winning_node;
      auto item =
          loss_of(group_, node_, write, winner + " wrote the same record concurrently", now_ms);
      auto& listed = losses.try_emplace(item.key, item).first->second;
      listed.keys.push_back(key);
      if (records_of_whole > 0) ++wholly_lost_records[item.key];
      listed.is_partial = records_of_whole == 0 || wholly_lost_records[item.key] < records_of_whole;
    }

    // Forget a resolved conflict. Keep the history of any other while there is memory for it.
    conflict.next_index = scanned_to.next();
    if (conflict.history.is_resolved() && !conflict.updated_during_scan) {
      conflicts_.erase(current);
    } else if (const auto bytes = conflict.history.bytes();
               history_bytes + bytes <= history_bytes_max_) {
      history_bytes += bytes;
    } else {
      conflict.history.drop_writes();
      rewind(conflict);
    }
  }
  for (auto& [key, item] : losses) out.push_back(std::move(item));
}

void unresolved_conflicts::encode(std::string& out) {
  auto first_unscanned = store_.log().next_index();
  for (auto& [key, conflict] : conflicts_) {
    skip_compacted_entries(conflict);
    first_unscanned = std::min(first_unscanned, conflict.next_index);
  }
  store_.log().directory().vector_before(first_unscanned).encode(out);
  for (const auto& [key, conflict] : conflicts_) {
    crdt::put_text(key, out);
    conflict.history.encode(out);
  }
}

bool unresolved_conflicts::merge_encoded(std::string_view bytes) {
  const auto scanned = crdt::version_vector::decode(bytes);
  if (!scanned) return false;

  // Each conflict is searched for again in the log. What was compacted unscanned becomes a gap.
  const auto& directory = store_.log().directory();
  crdt::varint_reader in{bytes};  // Consumes `bytes`, which thus is always the unread part.
  while (!in.at_end()) {
    const auto [position, added] = conflicts_.try_emplace(std::string{in.text()});
    auto& conflict = position->second;
    conflict.next_index = directory.first();
    conflict.updated_during_scan = true;
    if (!scanned->covers(directory.compacted_vector()))
      conflict.history.add_gap(directory.compacted_vector());
    const bool is_intact =
        in.ok() && conflict.history.merge_encoded(bytes, store_.records().applied());
    if (!is_intact) return false;
  }
  return true;
}

loss loss_of(const group& replica_group, const std::string& node, const concurrent_write& lost,
             std::string reason, std::int64_t now_ms) {
  const auto request = decode_metadata(lost.metadata).value_or(request_metadata{});
  return {.key = {{lost.id.origin.value}, {lost.id.number}, 0},
          .kind = loss_kind::ACKNOWLEDGED,
          .service = replica_group.service.name(),
          .partition = replica_group.partition,
          .origin_node = lost.node,
          .node = node,
          .reason = std::move(reason),
          .executed_at_ms = lost.timestamp.ms(),
          .lost_at_ms = now_ms,
          .session = request.session,
          .sequence = request.sequence,
          .keys = {},
          .type = request.type,
          .body = std::string{request.body}};
}

}  // namespace understudy::multi_writer
