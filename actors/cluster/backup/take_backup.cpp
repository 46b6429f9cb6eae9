#include "actors/cluster/backup/take_backup.hpp"

#include "actors/cluster/backup/acknowledged_writes.hpp"
#include "actors/cluster/backup/backup_schemas.hpp"
#include "actors/cluster/backup/hold.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>

#include "messages/snapshot.capnp.h"

namespace understudy::backup {

namespace {

/// How often a backup tries to pin the entities' snapshots within one pause.
constexpr int cut_attempts_max = 3;

/// Removes the records that have a meaning only in this cluster, such as the backup's own pause
/// or freeze. Returns malformed input unchanged. Sets `is_frozen` if it finds the marker of a
/// freeze.
std::string without_transient_records(std::string_view encoded, bool& is_frozen) {
  using entities::section;
  std::string kept;
  const bool is_valid = decode_records(encoded, [&](auto key, auto value) {
    if (key == restore_marker_key && is_freeze_marker(value)) {
      is_frozen = true;
      return;
    }
    const auto hidden = entities::hidden_key::parse(key);
    const bool is_transient =
        hidden && (hidden->section == section::pause || hidden->section == section::barrier ||
                   hidden->section == section::log);
    if (!is_transient) encode_record(key, value, kept);
  });
  return is_valid ? kept : std::string{encoded};
}

/// The state of one take_backup().
class backup_run {
 public:
  backup_run(const transport& nodes, const backup_options& options, byte_sink sink)
      : options_(options), agents_(nodes, options.backup_id), file_(std::move(sink)) {}

  result<backup_report> run() {
    auto outcome = agents_.connect();
    if (outcome) outcome = pin_snapshots();
    if (outcome) outcome = write_manifest();
    if (outcome) outcome = copy_records();
    if (outcome) outcome = check_freeze();
    if (outcome) outcome = file_.write_summary();
    if (outcome) return backup_report{make_manifest(), file_.written()};

    // A freeze outlasts the failed backup, so the operator must know about it.
    if (!relies_on_freeze_) return outcome.error();
    return failure{outcome.error().code, outcome.error().text + "; " + frozen_cluster_advice};
  }

 private:
  /// Pins a snapshot of each partition. For the partitions with entities, the snapshots must also
  /// form a consistent cut.
  ///
  /// The first round pins all partitions without a pause of the messages. It finds the nodes that
  /// lag, so that the second round, which pauses the messages, rarely waits for such a node.
  status pin_snapshots() {
    const auto all = agents_.partitions([](auto&, auto&) { return true; });
    if (all.empty()) return failure{errc::invalid_config, "the cluster has no replicated service"};

    if (options_.freezes) {
      if (auto frozen = freeze(all); !frozen) return frozen;
    }
    pin_keys(agents_.with_several_writers(all));
    if (auto selected = select_sources(all); !selected) return selected;

    // Only partitions that exchange messages need a consistent cut, and a freeze has made one.
    if (options_.freezes) return done{};
    const auto with_entities =
        agents_.partitions([](auto&, const service_layout& each) { return each.has_entities; });
    if (with_entities.size() <= 1) return done{};  // One snapshot is consistent with itself.

    status cut = done{};
    for (int attempt = 0; attempt < cut_attempts_max; ++attempt) {
      cut = pin_consistent_cut(with_entities);
      if (cut) return cut;

      // A cluster that is already frozen rejects the pause, and needs none.
      relies_on_freeze_ = !options_.best_effort && cut.error().code == errc::frozen;
      if (relies_on_freeze_) return select_sources(with_entities);

      // The attempt may have failed because a replica has moved.
      if (auto refreshed = agents_.refresh_placement(); !refreshed) return refreshed;
    }

    const auto allowed =
        tolerate("a consistent snapshot of the entities has failed: " + cut.error().text);
    if (!allowed) return allowed;
    return select_sources(with_entities);  // A failed attempt has released some snapshots.
  }

  /// Stores the marker of a freeze in all replicas of `partitions`.
  ///
  /// With several writers, this takes two synchronizations. The first makes the new marker follow
  /// the erasure of any earlier marker, with which it could otherwise conflict. The second is
  /// needed because a replica executes requests until it has received the marker.
  status freeze(const partition_set& partitions) {
    if (!agents_.unreachable().empty())
      return failure{errc::unreachable,
                     "--freeze needs all nodes: " + agents_.unreachable().front()};
    if (auto upgraded = require_upgraded_nodes(agents_); !upgraded) return upgraded;
    if (auto ready = synchronize_replicas(agents_, partitions, /*needs_all_replicas=*/true); !ready)
      return ready;

    // Even a step that fails may have frozen a part of the cluster. The singletons stop first, so
    // that they can still store their last results.
    relies_on_freeze_ = true;
    if (auto stopped = freeze_work(agents_); !stopped) return stopped;
    if (auto marked = first_error(agents_.run_anywhere(step::FREEZE, partitions)); !marked)
      return marked;
    return synchronize_replicas(agents_, partitions, /*needs_all_replicas=*/true);
  }

  /// Checks that each snapshot has the marker of the freeze. A backup that relies on a freeze has
  /// paused no messages, so its snapshots form a consistent cut only in that case.
  status check_freeze() const {
    if (!relies_on_freeze_) return done{};
    for (const auto& [partition, node] : source_of_)
      if (!frozen_.contains(partition))
        return failure{errc::unreachable, partition.text() + " is not frozen on node " + node};
    return done{};
  }

  /// Pins the idempotency keys of each replica that answers. With several writers, the source of
  /// the records may lack keys, because a replica that has loaded a snapshot has none from before.
  void pin_keys(const partition_set& partitions) {
    for (const auto& node : agents_.nodes()) {
      if (!agents_.holds().contains(node)) continue;  // Version 0.1.0 exports no keys.
      const auto stored = agents_.stored_on(node, partitions);
      for (const auto& [partition, outcome] : agents_.run(node, step::PIN_KEYS, stored))
        if (const auto position = outcome ? replica_position::decode(*outcome) : std::nullopt) {
          pinned_keys_[partition].position.merge(*position);
          pinned_keys_[partition].nodes.insert(node);
        }
    }
  }

  /// Adds the writes whose keys are pinned. A key without its write would make a retry skip it.
  position_map with_pinned_keys(position_map positions) const {
    for (const auto& [partition, keys] : pinned_keys_) positions[partition].merge(keys.position);
    return positions;
  }

  /// Pins each partition at the first node whose replica has the acknowledged writes.
  status select_sources(const partition_set& partitions) {
    const auto writes = locate_acknowledged_writes(agents_, partitions, options_.freezes);
    if (!writes.gap.empty())
      if (auto allowed = tolerate(writes.gap); !allowed) return allowed;
    auto remaining = partitions;
    const auto pinned = pin_at_any_node(remaining, with_pinned_keys(writes.positions));
    if (pinned) return pinned;

    // With --best-effort, settle for any replica of the remaining partitions, however far it lags.
    if (auto allowed = tolerate(pinned.error().text); !allowed) return allowed;
    for (const auto& each : remaining) pinned_keys_.erase(each);
    return pin_at_any_node(remaining, {});
  }

  /// Asks one node after the other to pin those of the `remaining` partitions that it stores, once
  /// its replica has reached `positions`. Removes the pinned partitions from `remaining`.
  status pin_at_any_node(partition_set& remaining, const position_map& positions) {
    std::map<partition_name, failure> errors;
    for (const auto& node : agents_.nodes()) {
      const auto candidates = agents_.stored_on(node, remaining);
      for (const auto& [partition, outcome] : agents_.run(node, step::PIN, candidates, positions)) {
        // The step has replaced the node's pin of the keys.
        if (pinned_keys_.contains(partition)) pinned_keys_.at(partition).nodes.erase(node);
        if (outcome) {
          source_of_[partition] = node;
          remaining.erase(partition);
        } else {
          errors.insert_or_assign(partition, outcome.error());
        }
      }
    }
    if (remaining.empty()) return done{};

    // Report the first partition that no node could pin.
    if (const auto found = errors.find(*remaining.begin()); found != errors.end())
      return found->second;
    return failure{errc::unreachable,
                   "no replica of " + remaining.begin()->text() + " is reachable"};
  }

  /// Runs the steps 1 to 4 of take_backup.hpp.
  status pin_consistent_cut(const partition_set& partitions) {
    auto outcome = first_error(agents_.run_anywhere(step::PAUSE, partitions));
    // With several writers, any replica that has not seen the pause could still handle a message.
    if (outcome) outcome = synchronize_replicas(agents_, partitions);
    if (outcome) {
      const auto writes = locate_acknowledged_writes(agents_, partitions);
      auto remaining = partitions;
      outcome = writes.gap.empty() ? pin_at_any_node(remaining, with_pinned_keys(writes.positions))
                                   : failure{errc::unreachable, writes.gap};
    }

    // Resume even after a failure. The replies also confirm that the pause has lasted until now.
    const auto resumed = first_error(agents_.run_anywhere(step::RESUME, partitions));
    return outcome ? resumed : outcome;
  }

  /// Turns a reason why the backup may be incomplete into a warning or an error.
  status tolerate(const std::string& problem) {
    // A frozen backup is the cluster's last state, and so must be complete.
    if (options_.freezes) return failure{errc::unreachable, problem};
    if (!options_.best_effort)
      return failure{errc::unreachable,
                     "cannot take a complete backup: " + problem +
                         "; repair the cluster, or use --best-effort to save the available data"};
    if (std::ranges::count(warnings_, problem) == 0) warnings_.push_back(problem);
    return done{};
  }

  /// Runs step 5. A node keeps the old values of the records that change before they are read, and
  /// frees them only as they are read. The nodes therefore take turns, one reply at a time.
  status copy_records() {
    std::set<std::string> sources;
    for (const auto& [partition, node] : source_of_) sources.insert(node);
    for (const auto& [partition, keys] : pinned_keys_)
      sources.insert(keys.nodes.begin(), keys.nodes.end());

    for (std::uint64_t round = 0; !sources.empty(); ++round)
      for (const auto& node : std::set{sources}) {  // A copy, because the loop erases nodes.
        const auto bytes =
            agents_.call(node, step::READ, [round](auto request) { request.setOffset(round); });
        if (!bytes) {
          const auto is_its = [&](const auto& each) { return each.second == node; };
          if (std::ranges::any_of(source_of_, is_its)) return bytes.error();
          const auto problem = "the idempotency keys of node " + node + " are unavailable: ";
          if (auto allowed = tolerate(problem + bytes.error().text); !allowed) return allowed;
          sources.erase(node);
          continue;
        }
        const entities::stored_record<message::BackupReply> reply{*bytes};
        for (const auto records : reply->getRecords())
          if (auto written = write_if_selected(node, records); !written) return written;
        if (reply->getIsComplete()) sources.erase(node);
        options_.on_progress(file_.written());
        // A frozen cluster has no clients to spare, and each pause would add to the downtime.
        if (!relies_on_freeze_) agents_.wait(std::chrono::milliseconds{reply->getRestMillis()});
      }

    // Each snapshot yields at least one chunk, so a partition without any is missing from the file.
    for (const auto& [partition, node] : source_of_)
      if (!copied_.contains(partition))
        return failure{errc::unreachable,
                       "node " + node + " has lost the snapshot of " + partition.text()};
    return done{};
  }

  /// Writes the chunk `records`, if `node` is the source of its partition. A node may still have a
  /// snapshot from an earlier round, although another node has pinned that partition since.
  status write_if_selected(const std::string& node, message::BackupRecords::Reader records) {
    const std::string service = records.getService();
    const auto layout = agents_.services().find(service);
    if (layout == agents_.services().end()) return done{};
    const partition_name partition{service, {records.getPartition(), layout->second.partitions}};
    const auto source = source_of_.find(partition);
    if (source == source_of_.end() || source->second != node) {
      const auto keys = pinned_keys_.find(partition);
      const bool has_keys = keys != pinned_keys_.end() && keys->second.nodes.contains(node);
      return has_keys ? write_new_keys(partition, records) : done{};
    }

    if (records.hasKeyWithSiblings()) {
      const auto problem = fmt::format(
          "a backup holds only the newest version of a record, but the record {:?} of {} has "
          "siblings, which a handler must first resolve",
          text_of(records.getKeyWithSiblings()), partition.text());
      if (auto allowed = tolerate(problem); !allowed) return allowed;
    }

    copied_.insert(partition);
    bool is_frozen = false;
    const auto kept = without_transient_records(text_of(records.getEncoded()), is_frozen);
    if (is_frozen) frozen_.insert(partition);
    if (auto written = write_new_keys(partition, records); !written) return written;
    return file_.write_records(service, partition.id.index, kept);
  }

  /// Writes those idempotency keys of `records` that no other replica has supplied.
  status write_new_keys(const partition_name& partition, message::BackupRecords::Reader records) {
    const std::string bytes{text_of(records.getKeys())};
    const auto pinned = pinned_keys_.find(partition);
    if (bytes.empty() || pinned == pinned_keys_.end())
      return file_.write_keys(partition.service, partition.id.index, bytes);

    const entities::stored_record<message::SavedKeys> saved{bytes};
    std::vector<message::SavedKey::Reader> added;
    for (const auto each : saved->getKeys())
      if (pinned->second.written.insert(each.getKey()).second) added.push_back(each);
    if (added.empty()) return done{};
    const auto part = entities::serialize<message::SavedKeys>([&](auto out) {
      auto listed = out.initKeys(static_cast<unsigned>(added.size()));
      for (unsigned i = 0; i < listed.size(); ++i) listed.setWithCaveats(i, added[i]);
    });
    return file_.write_keys(partition.service, partition.id.index, part);
  }

  status write_manifest() {
    auto catalog = collect_catalog(agents_);
    if (!catalog) return catalog.error();
    schemas_ = std::move(*catalog);
    return file_.write_manifest(make_manifest());
  }

  manifest make_manifest() const {
    manifest content{options_.backup_id, options_.cluster, options_.now_ms};
    content.warnings = warnings_;
    content.is_frozen = options_.freezes;
    content.schemas = schemas_;
    const auto hold = newest_hold(agents_);
    content.held_since_ms = hold.since_ms;
    content.epoch_min = hold.unused_epoch;
    for (const auto& [name, layout] : agents_.services())
      content.partitions[name] = layout.partitions;
    return content;
  }

  /// The idempotency keys of a partition with several writers.
  struct key_sources {
    std::set<std::string> nodes;  ///< The nodes that have pinned only their keys.
    replica_position position;    ///< Covers the writes of all pinned keys.
    std::unordered_set<std::uint64_t> written;
  };

  const backup_options& options_;
  agent_client agents_;
  file_writer file_;
  std::map<partition_name, std::string> source_of_;  ///< The node that has pinned each partition.
  std::map<partition_name, key_sources> pinned_keys_;
  partition_set copied_;  ///< The partitions of which the file has at least one chunk.
  std::vector<std::string> warnings_;
  std::string schemas_;  ///< See manifest::schemas.
  /// True if this backup has frozen the cluster, or has found it frozen.
  bool relies_on_freeze_ = false;
  partition_set frozen_;  ///< The partitions whose snapshots have the marker of a freeze.
};

}  // namespace

result<backup_report> take_backup(const transport& nodes, const backup_options& options,
                                  byte_sink sink) {
  return backup_run{nodes, options, std::move(sink)}.run();
}

/// With several writers, a replica can only erase a marker that it has received. Suppose that an
/// interrupted freeze has reached only node a, which is down. Its marker freezes b and c when it
/// returns, so the operator must know that the command has to be repeated then.
status unfreeze_cluster(const transport& nodes, std::uint64_t attempt_id) {
  agent_client agents{nodes, attempt_id};
  if (auto connected = agents.connect(); !connected) return connected;
  const auto all = agents.partitions([](auto&, auto&) { return true; });

  // Unfreeze whatever is reachable, even if the replicas could not be synchronized first.
  const auto complete = synchronize_replicas(agents, all, /*needs_all_replicas=*/true);
  const auto erased = first_error(agents.run_anywhere(step::UNFREEZE, all));
  const auto started = erased ? unfreeze_work(agents) : erased;
  if (!complete)
    return failure{
        errc::unreachable,
        "cannot synchronize the replicas; run the command again once all nodes are back: " +
            complete.error().text};
  return started ? synchronize_replicas(agents, all) : started;
}

}  // namespace understudy::backup
