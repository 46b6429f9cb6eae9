#include "actors/cluster/settings/file_rules.hpp"

#include "runtime/config_file/setting_table.hpp"

#include <algorithm>

namespace understudy {

file_action next_file_action(const file_facts& file, const running_facts& node) {
  if (node.source != settings_source::stored && file.has_stored_failed)
    return file_action::report_fallback;
  if (file.age == file_age::not_applied) return file_action::none;
  if (file.has_file_failed) return file_action::report_refusal;

  if (file.age == file_age::is_new) {
    const bool has_started_with_file = node.source == settings_source::file;
    if (!file.refusal.empty())
      return has_started_with_file ? file_action::restart : file_action::report_refusal;
    if (!has_started_with_file && !node.has_values_of_file)
      return file.equals_stored_settings ? file_action::restart : file_action::report_refusal;
    return node.has_started ? file_action::commit : file_action::await_start;
  }

  if (file.age == file_age::unrecorded) return file_action::record;
  if (file.equals_stored_settings && node.needs_restart) return file_action::restart;
  return file_action::none;
}

std::optional<unsigned> rounds_before_retry(const fallback_facts& fallback) {
  // The guess was right if the settings have failed twice, and the other source works at once.
  const bool is_confirmed = fallback.earlier_fallbacks > 0 && !fallback.has_failed_too;
  if (!fallback.was_abandoned || is_confirmed) return std::nullopt;
  // With three nodes, the longest pause is about eight hours.
  constexpr unsigned doublings_max = 10;
  // If both sources have failed, nothing speaks against the settings, and the first retry is due.
  const auto doublings = fallback.earlier_fallbacks + (fallback.has_failed_too ? 0 : 1);
  return (1u << std::min(doublings, doublings_max)) - 1;
}

bool is_turn_to_restart(std::chrono::milliseconds cluster_time, std::size_t position,
                        std::size_t node_count) {
  // A node checks once per second, and must leave the rest of its turn for the restart.
  constexpr std::chrono::seconds beginning{2};
  const auto turn = static_cast<std::size_t>(cluster_time / restart_turn);
  return turn % node_count == position && cluster_time % restart_turn < beginning;
}

status check_file_may_run(const shared_settings& stored, const shared_settings& file, bool is_new) {
  if (auto checked = check_settings_change(stored, file); !checked) return checked;

  // That check passes any file if it cannot parse `stored`. The texts must then agree.
  for (const auto& each : compare_settings(stored, file)) {
    const auto* row = find_setting(each.key);
    if (row == nullptr) continue;
    if (!stored.tables() && row->effect == takes_effect::never)
      return failure{errc::invalid_config, each.key + " cannot change in this cluster"};
    // An old file must not undo the introduction of TLS.
    if (!is_new && each.key == "cluster.insecure" && each.after == "true")
      return failure{errc::invalid_config, "the cluster's settings no longer say insecure"};
    if (is_new && row->name == "state" && each.before == "\"rocksdb\"")
      return failure{errc::invalid_config,
                     each.key +
                         " cannot leave \"rocksdb\" by a file, because the snapshots contain no "
                         "records; keep the value, or see docs/operate/sizing.md"};
  }
  return done{};
}

}  // namespace understudy
