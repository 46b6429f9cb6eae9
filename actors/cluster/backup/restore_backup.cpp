#include "actors/cluster/backup/restore_backup.hpp"

#include "actors/cluster/backup/acknowledged_writes.hpp"
#include "actors/cluster/backup/backup_schemas.hpp"
#include "actors/cluster/backup/hold.hpp"
#include "actors/cluster/backup/repartitioner.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "messages/snapshot.capnp.h"

namespace understudy::backup {

namespace {

using partition_state = message::ImportRecords::State;

/// The number of writes between two renewals of all reservations. A write renews only one.
constexpr std::uint64_t writes_per_keep_alive = 16;
/// Bounds the records that wait in the command for their partitions' next writes.
constexpr std::size_t batched_bytes_max = 32u << 20;
/// How much of the file a survey reads between two renewals of the nodes' reservations.
constexpr std::uint64_t survey_keep_alive_bytes = 16u << 20;

/// Checks that a cluster's partition `count` is a multiple of the backup's `saved` count.
status check_partition_count(const std::string& name, std::uint32_t saved, std::uint32_t count) {
  if (saved != 0 && count % saved == 0) return done{};
  constexpr std::uint32_t listed_max = 4;
  const auto factor_max = partitions_max / std::max(saved, 1u);
  auto counts = std::to_string(saved);
  for (std::uint32_t factor = 2; factor <= std::min(factor_max, listed_max); ++factor)
    counts += fmt::format(", {}", factor * saved);
  if (factor_max > listed_max) counts += fmt::format(", ... {}", factor_max * saved);
  return failure{
      errc::invalid_config,
      fmt::format(
          "{0} has {1} partitions in the backup, and {2} in this cluster, which is not "
          "a multiple: create the cluster with `partitions` in [service.{0}] set to one of {3}",
          name, saved, count, counts)};
}

/// Checks that the program assigns the keys of a block to the block's partition.
status check_ownership(const std::vector<service>& services, const manifest& content,
                       message::BackupRecords::Reader records) {
  const std::string name = records.getService();
  const auto found = std::ranges::find(services, name, &service::name);

  // Without the service's definition, there is nothing to check against.
  if (found == services.end()) return done{};

  const auto& owner = *found;
  const partition_id partition{records.getPartition(), content.partitions.at(name)};
  const auto encoded = text_of(records.getEncoded());
  std::optional<std::string_view> foreign;
  if (!partition.is_sole())
    (void)decode_records(encoded, [&](std::string_view key, auto) {
      if (!foreign && owner.owning_partition(key, partition.count) != partition.index)
        foreign = key;
    });
  if (!foreign) return done{};
  return failure{errc::invalid_input, "this program partitions " + owner.name() +
                                          " differently than the backup: " +
                                          foreign_key_message(owner, *foreign, partition)};
}

/// Creates the cluster for `content`, and waits until each node has learned of that.
status create_cluster(const transport& nodes, const restore_options& options,
                      const manifest& content) {
  // The partition counts of an existing cluster cannot change.
  for (const auto& [name, count] : options.planned_partitions)
    if (const auto saved = content.partitions.find(name); saved != content.partitions.end())
      if (auto fits = check_partition_count(name, saved->second, count); !fits) return fits;

  if (auto created = options.create_cluster(); !created) return created;
  const agent_client agents{nodes, options.attempt_id};
  return agents.retry([&]() -> status {
    for (const auto& node : nodes.nodes)
      if (const auto reply = agents.call(node, step::DESCRIBE, [](auto) {}); !reply)
        return reply.error();
    return done{};
  });
}

/// The state of one restore_backup(). The numbers of the steps are those of restore_backup.hpp.
class restore_run {
 public:
  restore_run(const transport& nodes, const byte_source& file, const restore_options& options)
      : nodes_(nodes), file_(file), options_(options), agents_(nodes, options.attempt_id) {}

  /// Verifies and writes each block in turn. The partitions reject requests from the manifest until
  /// the end of the file has been verified.
  result<restore_report> run() {
    const auto size = read_file(file_, {std::bind_front(&restore_run::begin, this),
                                        std::bind_front(&restore_run::on_records, this)});
    auto outcome = size ? end() : size.error();
    if (outcome) return conclude(*size);

    // The operator needs to know in which state the cluster is left.
    const auto& error = outcome.error();
    if (!has_begun_) return failure{error.code, error.text + "; no record was changed"};
    return failure{error.code,
                   "the restore was interrupted: " + error.text +
                       "; the cluster may reject requests until you run the restore again"};
  }

 private:
  /// Runs step 7.
  result<restore_report> conclude(const totals& size) {
    if (!options_.resumes)
      return restore_report{content_, size, multiplied_, newest_hold(agents_).work};
    const auto resumed = resume_work(agents_);
    if (resumed) return restore_report{content_, size, multiplied_};
    return failure{resumed.error().code,
                   "the backup is restored, but its work may still be held: " +
                       resumed.error().text + "; run `restore --resume` without --from"};
  }

  /// Runs the steps 2 and 3, once the file's manifest is known.
  status begin(const manifest& content) {
    content_ = content;
    if (options_.create_cluster)
      if (auto created = create_cluster(nodes_, options_, content_); !created) return created;
    const auto is_loaded = check_cluster();
    if (!is_loaded) return is_loaded.error();

    // Some partitions may already have accepted new writes, so only the last step is repeated.
    if (*is_loaded) {
      has_begun_ = true;
      is_loaded_ = true;
      return done{};
    }

    if (auto prepared = prepare(); !prepared) return prepared;
    has_begun_ = true;
    if (auto held = hold_work(agents_, content_, /*has_stored_work=*/false); !held) return held;
    if (auto begun = run_step(step::BEGIN); !begun) return begun;
    return synchronize();
  }

  /// Does what must precede the first write: the survey for a repartitioner, and the adoption of
  /// the backup's schemas. No record may reach a cluster that does not know its layout.
  status prepare() {
    if (auto prepared = prepare_repartitioner(); !prepared) return prepared;
    return agents_.retry(
        [this] { return adopt_catalog(agents_, content_, options_.accepted_schema_change); });
  }

  /// Runs step 4 for one block of the file.
  status on_records(message::BackupRecords::Reader records, const totals& progress) {
    options_.on_progress(restore_phase::writing, progress);
    const auto owned = check_ownership(options_.services, content_, records);
    if (!owned || is_loaded_) return owned;
    if (auto written = write_keys(records); !written) return written;
    return add_records(records);
  }

  /// Runs the steps 5 and 6, once the whole file has been verified.
  status end() {
    auto outcome = is_loaded_ ? status{done{}} : seal();
    if (outcome) outcome = run_step(step::FINISH);
    // The restore is complete even if a replica lags.
    if (outcome) (void)synchronize_replicas(agents_, partitions_);
    return outcome;
  }

  /// Returns true if an earlier attempt has already loaded this backup.
  result<bool> check_cluster() {
    if (auto connected = agents_.connect(); !connected) return connected.error();
    if (!agents_.unreachable().empty())
      return failure{errc::unreachable,
                     "a restore needs all nodes: " + agents_.unreachable().front()};

    if (auto upgraded = require_upgraded_nodes(agents_); !upgraded) return upgraded.error();

    // Each partition of the backup must map to a whole number of partitions of the cluster.
    for (const auto& [name, count] : content_.partitions) {
      const auto found = agents_.services().find(name);
      if (found == agents_.services().end()) return missing_service_error(name, "this cluster");
      const auto new_count = found->second.partitions;
      if (auto fits = check_partition_count(name, count, new_count); !fits) return fits.error();
      if (new_count != count) multiplied_[name] = new_count;
    }

    partitions_ = agents_.partitions(
        [this](const std::string& name, auto&) { return content_.partitions.contains(name); });
    if (auto synchronized = synchronize(); !synchronized) return synchronized.error();
    return inspect_partitions();
  }

  /// Decides from the states of the partitions how the restore goes on:
  /// - Some are LOADED with this backup, and none has another marker. An earlier attempt has passed
  ///   step 5, and only step 6 remains. Returns true.
  /// - Otherwise, if a partition is OCCUPIED, it has records that no restore may erase. Fails.
  /// - Otherwise, the restore starts from the beginning. Returns false.
  result<bool> inspect_partitions() {
    std::optional<partition_name> occupied;
    bool has_loaded = false;
    bool needs_loading = false;
    for (const auto& [partition, outcome] : agents_.run_anywhere(step::INSPECT, partitions_)) {
      if (!outcome) return outcome.error();
      const entities::stored_record<message::ImportRecords::Reply> reply{*outcome};
      const auto state = reply->getState();
      if (state == partition_state::OCCUPIED) occupied = occupied.value_or(partition);
      if (state == partition_state::EMPTY || state == partition_state::OCCUPIED) continue;

      // The partition has the marker of an interrupted restore, which may be of another backup.
      const bool is_complete =
          state == partition_state::LOADED && reply->getBackupId() == content_.backup_id;
      if (is_complete)
        has_loaded = true;
      else
        needs_loading = true;
    }

    // After the seal, occupied partitions are those that the earlier attempt has finished.
    if (has_loaded && !needs_loading) return true;
    if (!occupied) return false;
    return failure{errc::invalid_input, "the cluster is not empty: " + occupied->text() +
                                            " has records; restore into a new cluster"};
  }

  /// Waits until the replicas of each multi-writer partition have each other's writes.
  ///
  /// A step may run at any replica. One that lags could appear empty, or lack the restore marker.
  /// If it erased the records of an earlier attempt, it would miss those that it has not received.
  status synchronize() {
    return agents_.retry([this] {
      const auto refreshed = agents_.refresh_placement();
      return refreshed ? synchronize_replicas(agents_, partitions_) : refreshed;
    });
  }

  /// Writes the remaining records, and marks the partitions once all replicas have them.
  status seal() {
    auto outcome = repartitioner_ ? repartitioner_->write_positions(sink_) : done{};
    if (outcome) outcome = flush_all();
    // The program may still handle a timer that it no longer sets.
    if (outcome && has_stored_work_ && newest_hold(agents_).work.empty())
      outcome = hold_work(agents_, content_, /*has_stored_work=*/true);
    if (outcome) outcome = synchronize();
    if (outcome) outcome = run_step(step::SEAL);
    if (outcome) outcome = synchronize();
    return outcome;
  }

  status run_step(step action) {
    const auto fill = [this](auto request) { request.setBackupId(content_.backup_id); };
    return agents_.retry(
        [&] { return first_error(agents_.run_anywhere(action, partitions_, fill)); });
  }

  /// Creates the repartitioner, if any service has more partitions than in the backup.
  status prepare_repartitioner() {
    if (multiplied_.empty()) return done{};
    std::map<std::string, repartitioned_service> services;
    for (const auto& [name, count] : content_.partitions) {
      const auto definition = std::ranges::find(options_.services, name, &service::name);
      if (definition == options_.services.end())
        return failure{errc::invalid_config, "this program lacks the service " + name +
                                                 "; run the restore with the program of the nodes"};
      const auto& layout = agents_.services().at(name);
      // A stream can be read only once, but entities need a survey first.
      if (layout.has_entities && !file_.size) return needs_survey_error(name);
      services[name] = {&*definition, count, layout.partitions};
    }
    repartitioner_.emplace(std::move(services));
    return file_.size && repartitioner_->needs_survey() ? survey() : done{};
  }

  /// Reads the whole file a further time, to tell the repartitioner where the records belong.
  status survey() {
    const auto on_manifest = [this](const manifest& found) -> status {
      if (found.backup_id != content_.backup_id) return changed_file_error();
      return done{};
    };

    std::uint64_t renewed_at = 0;
    const auto on_block = [&](message::BackupRecords::Reader records, const totals& progress) {
      options_.on_progress(restore_phase::surveying, progress);
      // A survey sends no requests, so the reservations could expire during a large file.
      if (progress.bytes >= renewed_at + survey_keep_alive_bytes) {
        renewed_at = progress.bytes;
        agents_.keep_alive();
      }
      return repartitioner_->survey(records);
    };

    const auto read = read_file(file_, {on_manifest, on_block});
    if (!read) return read.error();
    repartitioner_->finish_survey();
    return done{};
  }

  /// Imports the idempotency keys of a block. A key is a hash, and does not say to which record it
  /// belongs, so all parts of a split partition get it.
  status write_keys(message::BackupRecords::Reader records) {
    if (!records.hasKeys()) return done{};
    const std::string name = records.getService();
    const auto count = agents_.services().at(name).partitions;
    const auto factor = count / content_.partitions.at(name);
    const auto fill = [&](auto request) {
      request.setBytes(records.getKeys());
      // No client could retry while the cluster was frozen, so that time does not count.
      request.setKeepsExpiredKeys(content_.is_frozen);
    };
    for (std::uint32_t i = 0; i < factor; ++i) {
      const partition_set part{{name, {records.getPartition() * factor + i, count}}};
      auto written = agents_.retry(
          [&] { return first_error(agents_.run_anywhere(step::WRITE_KEYS, part, fill)); });
      if (!written) return written;
      count_write();
    }
    return done{};
  }

  status add_records(message::BackupRecords::Reader records) {
    if (repartitioner_) return repartitioner_->rewrite(records, sink_);
    const std::string name = records.getService();
    status outcome = done{};
    (void)decode_records(text_of(records.getEncoded()), [&](auto key, auto value) {
      if (outcome) outcome = add_record(name, records.getPartition(), key, value);
    });
    return outcome;
  }

  /// Regroups the records into writes of the size that the nodes prefer.
  status add_record(const std::string& service, std::uint32_t index, std::string_view key,
                    std::string_view value) {
    const partition_name target{service, {index, agents_.services().at(service).partitions}};
    if (const auto hidden = entities::hidden_key::parse(key))
      has_stored_work_ |= hidden->section == entities::section::timer ||
                          hidden->section == entities::section::effect;
    auto& batch = batches_[target];
    if (batch.size() + key.size() + value.size() > agents_.write_bytes_max())
      if (auto written = flush(target, batch); !written) return written;

    const auto size_before = batch.size();
    encode_record(key, value, batch);
    batched_bytes_ += batch.size() - size_before;

    // With many partitions, the unfinished batches together could fill the memory.
    return batched_bytes_ > batched_bytes_max ? flush_all() : done{};
  }

  status flush_all() {
    for (auto& [target, batch] : batches_)
      if (auto written = flush(target, batch); !written) return written;
    batches_.clear();
    return done{};
  }

  /// Sends the batch to a node with a replica, and after an error to the next node.
  status flush(const partition_name& target, std::string& batch) {
    const auto nodes = agents_.nodes();
    const auto has_replica = [&](const auto& node) {
      return !agents_.stored_on(node, {target}).empty();
    };
    auto next = static_cast<std::size_t>(std::ranges::find_if(nodes, has_replica) - nodes.begin());
    const auto written = agents_.retry([&] {
      const auto& node = nodes[next % nodes.size()];
      ++next;
      return agents_.write(node, target, batch);
    });

    batched_bytes_ -= batch.size();
    std::string{}.swap(batch);  // Also frees the capacity.
    count_write();
    return written;
  }

  void count_write() {
    ++write_count_;
    if (write_count_ % writes_per_keep_alive == 0) agents_.keep_alive();
  }

  const transport& nodes_;
  const byte_source& file_;
  const restore_options& options_;
  agent_client agents_;
  manifest content_;
  bool has_begun_ = false;        ///< True once the partitions may have a restore marker.
  bool is_loaded_ = false;        ///< True if an earlier attempt has written all records.
  bool has_stored_work_ = false;  ///< True once the file has shown a timer or an effect.
  partition_set partitions_;
  std::map<std::string, std::uint32_t> multiplied_;  ///< See restore_report::multiplied.
  std::optional<repartitioner> repartitioner_;
  const record_sink sink_ = std::bind_front(&restore_run::add_record, this);
  std::map<partition_name, std::string> batches_;  ///< The encoded records of the next writes.
  std::size_t batched_bytes_ = 0;
  std::uint64_t write_count_ = 0;
};

}  // namespace

// Leaving the service out would strand the messages and the open requests that wait for it.
failure missing_service_error(const std::string& service, std::string_view lacking) {
  return {errc::invalid_config,
          fmt::format("the backup has the service {0}, which {1} lacks or does not replicate; "
                      "restore with a version and settings that have {0}, then upgrade, and run "
                      "`services delete {0}`",
                      service, lacking)};
}

result<restore_report> verify_backup(const byte_source& file, const restore_options& options) {
  manifest content;
  const auto size = read_file(
      file, {[&](const manifest& found) -> status {
               content = found;
               return done{};
             },
             [&](message::BackupRecords::Reader records, const totals& progress) -> status {
               options.on_progress(restore_phase::verifying, progress);
               return check_ownership(options.services, content, records);
             }});
  if (!size) return size.error();
  return restore_report{std::move(content), *size};
}

result<restore_report> restore_backup(const transport& nodes, const byte_source& file,
                                      const restore_options& options) {
  // A file is verified before the first change. A stream can be read only once.
  if (file.size) {
    if (const auto verified = verify_backup(file, options); !verified)
      return failure{verified.error().code, verified.error().text + "; nothing was changed"};
  }
  return restore_run{nodes, file, options}.run();
}

}  // namespace understudy::backup
