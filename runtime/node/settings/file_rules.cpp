#include "runtime/node/settings/file_rules.hpp"

#include "runtime/config_file/shared_settings.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns true if the key decides the format of a service's files.
bool is_format_key(const settings_difference& change) {
  const auto& key = change.key;
  return key.starts_with("service.") &&
         (key.ends_with(".replication") || key.ends_with(".partitions") || key.ends_with(".state"));
}

/// Returns false if a service needs other files, or if this program cannot parse both texts.
bool has_same_format(const std::string& stored, const std::string& file) {
  auto before = parse_shared_settings(stored);
  auto after = parse_shared_settings(file);
  if (!before || !after) return false;
  return std::ranges::all_of(before->services, [&](const service_config& each) {
    const auto* other = after->find_service(each.name);
    return other != nullptr && has_same_layout(each, *other) && each.state == other->state;
  });
}

bool may_weaken_access(const settings_difference& change) {
  if (change.key == "cluster.insecure") return change.after == "true";
  if (change.key == "cluster.users") return change.after.empty();
  return change.key == "cluster.anonymous";
}

}  // namespace

file_step next_file_step(const file_facts& file) {
  if (file.has_changed() && file.hash != file.last_hash_of_cluster) return file_step::commit;
  if (file.hash != file.last_hash_of_node) return file_step::record;
  if (file.equals_stored_settings && file.needs_restart) return file_step::restart;
  return file_step::none;
}

// Compares the texts, because this version of the program may be unable to parse `stored`.
status check_start_with_file(const std::string& stored, const std::string& file,
                             bool has_file_changed) {
  const bool keeps_format = has_same_format(stored, file);  // A text may spell out a default.
  for (const auto& each : compare_settings(stored, file)) {
    const bool changes_format = is_format_key(each) && !keeps_format;
    // An old file must not undo a later change that has made the access stricter.
    const bool weakens_access = may_weaken_access(each) && !has_file_changed;
    if (each.key == "cluster.name" || changes_format || weakens_access)
      return failure{errc::invalid_config,
                     "the node cannot use its own file instead, which differs in " + each.key};
  }
  return done{};
}

}  // namespace understudy
