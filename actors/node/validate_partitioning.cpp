#include "actors/node/validate_partitioning.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/node/stored_keys.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

constexpr std::size_t checked_file_bytes_max = 1u << 20;

/// Returns an id of the program that is the same on all nodes of a release.
std::uint64_t build_of(const app& application, const node_context& node) {
  const auto planned = node.access.settings ? node.access.settings->plan().record.build : 0;
  return planned != 0 ? planned : key_hash(application.version);
}

bool has_partition_by(const service& each) {
  return detail::service_access::partition_key(each) != nullptr;
}

bool sends_messages(const service& each) {
  return std::ranges::any_of(each.receivers(), &detail::receiver_info::uses_messages);
}

/// Returns the key whose partition must store the record `stored_key`, or nullopt if any may.
std::optional<std::string> deciding_key(const service& owner, std::string_view stored_key) {
  if (stored_key == restore_marker_key) return std::nullopt;
  const auto kind = owner.kinds().parse_key(stored_key).kind_name;
  if (kind != entities::hidden_kind && kind != entities::ordered_kind)
    return std::string{stored_key};

  // An entity may have no state, but timers, or a summary of its tables and open requests. Their
  // names begin with the entity's type and its key, each followed by a zero byte.
  using entities::section;
  const auto hidden = entities::hidden_key::parse(stored_key);
  if (!hidden || (hidden->section != section::summary && hidden->section != section::timer))
    return std::nullopt;
  const auto type = hidden->name.substr(0, hidden->name.find('\0'));
  const auto rest = hidden->name.substr(std::min(type.size() + 1, hidden->name.size()));
  return entities::stored_entity_key(type, rest.substr(0, rest.find('\0')));
}

bool is_misplaced(const service& owner, std::string_view stored_key, partition_id partition) {
  const auto key = deciding_key(owner, stored_key);
  try {
    return key && owner.owning_partition(*key, partition.count) != partition.index;
  } catch (...) {
    return false;  // A request for this key fails with the same exception, which hides nothing.
  }
}

/// Requires that `stored_key` is_misplaced().
std::string describe_misplaced(const service& owner, std::string_view stored_key,
                               partition_id partition, const std::string& build) {
  const auto key = *deciding_key(owner, stored_key);
  return fmt::format(
      "partition {} of service {} stores {}, but this program would look for it in partition {}: "
      "keep partition_by() unchanged for the stored keys, or give up all such records with "
      "--accept-schema-change {}",
      partition.index, owner.name(), owner.kinds().display_key(key),
      owner.owning_partition(key, partition.count), build);
}

/// What the check of one service has found.
struct placement_check {
  std::string problem = {};  ///< Describes a misplaced record. Empty if there is none.
  bool has_read_all = true;
  /// False on an empty disk, which says nothing about the keys that the node will receive.
  bool has_seen_keys = false;
};

placement_check check_placement(const service& owner, const cluster_config& config,
                                const service_config& settings, const ports& node_ports,
                                const std::string& build) {
  // The node serves nothing yet, so the name serves only the log of a crash.
  crash_recorder no_recorder;
  const running_work work{intern_handler_label("partition_by of " + owner.name())};
  const work_scope running{no_recorder, work};

  placement_check check;
  for (std::uint32_t i = 0; i < settings.partitions && check.problem.empty(); ++i) {
    const partition_id partition{i, settings.partitions};
    const auto found =
        find_stored_key(node_ports, config, settings, partition, [&](std::string_view key) {
          check.has_seen_keys = true;
          return is_misplaced(owner, key, partition);
        });
    if (!found) check.has_read_all = false;
    if (found && *found) check.problem = describe_misplaced(owner, **found, partition, build);
  }
  return check;
}

/// Returns the content of node_file::partitioning, unless `build` has passed, and another build has
/// run since. Version 0.1.0 leaves the file alone, and may have stored any keys.
std::string load_passed_services(const node_context& node, const std::string& build) {
  auto& storage = *node.ports.disk;
  auto stored = read_whole_file(storage, node_file::partitioning, checked_file_bytes_max);
  if (!stored) return {};
  const auto& settings = node.access.settings;
  const bool has_run_last =
      !settings || settings->plan().previous.build == settings->plan().record.build;
  if (has_run_last || stored->find(" " + build + "\n") == std::string::npos) return *stored;
  // If this start fails, the next one follows the same build, and must not trust the file either.
  (void)node_file::store(storage, node_file::partitioning, "");
  return {};
}

bool accepts_loss(const node_context& node, const std::string& id) {
  const auto listed = "," + node.accepted_schema_change + ",";
  return listed.find("," + id + ",") != std::string::npos;
}

}  // namespace

result<key_checks> validate_partitioning(const app& application, const cluster_config& config,
                                         const node_context& node) {
  auto& storage = *node.ports.disk;
  const auto own_build = build_of(application, node);
  const auto build = fmt::format("{:08x}", own_build >> 32);
  const auto before = load_passed_services(node, build);
  const bool has_any_function = std::ranges::any_of(application.services, has_partition_by);
  key_checks remaining{node.id, has_any_function ? own_build : key_checks::without_function};
  // After a restart, the disk may have the keys of some partitions, and still lack the others.
  const bool has_awaited_keys{read_whole_file(storage, node_file::awaits_keys, 0)};

  std::string checked;
  for (const auto& each : application.services) {
    const auto* settings = config.find_service(each.name());
    if (sends_messages(each)) remaining.add_sender(each.name());
    if (settings == nullptr || settings->partitions == 1) continue;
    // Without the function, all builds place the keys alike.
    const bool has_function = has_partition_by(each);
    const auto line = fmt::format("{} {}\n", each.name(), has_function ? build : "any");
    const bool has_passed = ("\n" + before).find("\n" + line) != std::string::npos;
    const auto check = has_passed ? placement_check{}
                                  : check_placement(each, config, *settings, node.ports, build);
    const bool is_accepted = accepts_loss(node, build);
    if (!check.problem.empty() && !is_accepted) return failure{errc::invalid_config, check.problem};
    const bool lacks_keys = !check.has_seen_keys || (has_function && has_awaited_keys);
    const bool has_passed_now = check.has_read_all && !lacks_keys;
    if (has_passed || has_passed_now) checked += line;
    // Even a disk with keys may be old, and lack those that the function would hide.
    if (has_passed || is_accepted || (has_passed_now && !has_function)) continue;

    const auto judge = [each, build](partition_id partition, std::string_view key) {
      return is_misplaced(each, key, partition) ? describe_misplaced(each, key, partition, build)
                                                : std::string{};
    };
    using enum key_checks::suspicion;
    const auto without_keys = has_function ? always : if_other_build_has_function;
    remaining.add(each.name(), judge, lacks_keys ? without_keys : never);
    if (lacks_keys && has_function) remaining.has_mark = true;
  }

  // A node that cannot write must still start. It then repeats the check at its next start.
  if (checked != before) (void)node_file::store(storage, node_file::partitioning, checked);
  if (remaining.has_mark && !has_awaited_keys)
    (void)node_file::store(storage, node_file::awaits_keys, "");
  if (has_awaited_keys) remaining.has_mark = true;
  return remaining;
}

}  // namespace understudy
