#include "actors/node/data_directory_monitor.hpp"

#include "runtime/cluster/former_member_mark.hpp"
#include "runtime/node/last_copy.hpp"
#include "runtime/storage/quarantine.hpp"
#include "runtime/storage/redo/redo_log.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <chrono>
#include <map>
#include <memory>
#include <stdexcept>

namespace understudy {

namespace {

constexpr duration check_interval = std::chrono::seconds{1};

/// Returns the paths in the data directory that may be the directory of a Raft replica.
std::vector<std::string> list_possible_replicas(disk& storage) {
  std::vector<std::string> found;
  auto services = storage.list("");
  if (!services) return found;
  for (const auto& service : *services) {
    found.push_back(service);
    if (auto partitions = storage.list(service + "/partitions"))
      for (const auto& each : *partitions) found.push_back(service + "/partitions/" + each);
  }
  return found;
}

/// Maps each of the `directories` that is readable to the shell patterns of its last copies.
using last_copies = std::map<std::string, std::vector<std::string>>;
last_copies find_last_copies(disk& storage, const std::vector<std::string>& directories) {
  last_copies found;
  for (const auto& directory : directories)
    if (const auto all = list_quarantines(storage, directory)) {
      auto& patterns = found[directory];
      for (const auto& each : *all)
        if (each.state == quarantine_state::last_copy) patterns.push_back(each.pattern());
    }
  return found;
}

class data_directory_monitor final : public node_actor {
 public:
  using node_actor::node_actor;

 protected:
  caf::behavior make_behavior() override {
    register_as(data_directory_monitor_key());
    schedule_check();
    run_job(
        lane::bulk,
        [disk = node().ports.disk] {
          return find_last_copies(*disk, list_possible_replicas(*disk));
        },
        [this](const last_copies& found) { report(found); });
    return serve({}, {[this](const membership_ended&) { stop_node(); },
                      [this](const last_copy_found& found) {
                        last_copies_.try_emplace(found.directory);
                        check_last_copies();
                      }});
  }

 private:
  /// Stops the node even if the mark cannot be stored. The peers then reject the next start.
  void stop_node() {
    run_job(
        lane::bulk,
        [name = node().name, disk = node().ports.disk] { return mark_former_member(*disk, name); },
        [this](const status&) { quit(permanent_failure(former_member_text(node().name))); });
  }

  void schedule_check() {
    after(check_interval, [this] {
      run_job(
          lane::bulk, [disk = node().ports.disk] { return disk->is_in_place(); },
          [this](bool in_place) { on_checked(in_place); });
    });
  }

  void check_last_copies() {
    std::vector<std::string> directories;
    for (const auto& each : last_copies_) directories.push_back(each.first);
    if (directories.empty()) return;
    run_job(
        lane::bulk,
        [disk = node().ports.disk, directories] { return find_last_copies(*disk, directories); },
        [this](const last_copies& found) { report(found); });
  }

  void report(const last_copies& found) {
    for (const auto& [directory, patterns] : found)
      if (patterns.empty())
        last_copies_.erase(directory);
      else
        last_copies_[directory] = patterns;
    std::vector<notice> notices;
    for (const auto& each : last_copies_)
      for (const auto& pattern : each.second)
        notices.push_back(
            {node().name + " has set aside the last copy of committed writes in " + pattern,
             "restore or delete these directories; see \"The last copy\" in "
             "docs/operate/recovery.md"});
    node().notices->replace("last copies", std::move(notices));
  }

  void on_checked(bool in_place) {
    check_last_copies();
    if (in_place) return schedule_check();
    node().ports.log->write(
        severity::event,
        "the data directory of " + node().name +
            " was deleted or replaced while the node was running: the node gives up "
            "leadership and restarts with the current contents of the directory");
    fail("the data directory was deleted or replaced");
  }

  last_copies last_copies_;  ///< Only the directories that have had a last copy at the last check.
};

}  // namespace

caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node) {
  auto& disk = *node->ports.disk;
  if (!disk.is_in_place()) {
    if (node->redo) node->redo->abandon_files();
    if (auto claimed = disk.claim(node->cluster, node->name); !claimed)
      throw std::runtime_error{claimed.error().text};
  }
  if (auto usable = check_membership(disk); !usable) throw std::runtime_error{usable.error().text};
  return system.spawn<data_directory_monitor>(node);
}

}  // namespace understudy
