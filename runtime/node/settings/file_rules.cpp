#include "runtime/node/settings/file_rules.hpp"

#include "runtime/config/shared_settings.hpp"

namespace understudy {

namespace {

bool changes_stored_format(const settings_difference& change) {
  const auto& key = change.key;
  return key.starts_with("service.") &&
         (key.ends_with(".replication") || key.ends_with(".partitions") || key.ends_with(".state"));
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
  for (const auto& each : compare_settings(stored, file))
    if (each.key == "cluster.name" || changes_stored_format(each) ||
        (may_weaken_access(each) && !has_file_changed))
      return failure{errc::invalid_config,
                     "the node cannot use its own file instead, which differs in " + each.key};
  return done{};
}

}  // namespace understudy
