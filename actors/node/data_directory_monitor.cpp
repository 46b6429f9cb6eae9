#include "actors/node/data_directory_monitor.hpp"

#include "runtime/cluster/former_member_mark.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/storage/redo/redo_log.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <chrono>
#include <memory>
#include <stdexcept>

namespace understudy {

namespace {

constexpr duration check_interval = std::chrono::seconds{1};

class data_directory_monitor final : public node_actor {
 public:
  using node_actor::node_actor;

 protected:
  caf::behavior make_behavior() override {
    register_as(data_directory_monitor_key());
    schedule_check();
    return serve({}, {[this](const membership_ended&) { stop_node(); }});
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

  void on_checked(bool in_place) {
    if (in_place) return schedule_check();
    node().ports.log->write(
        severity::event,
        "the data directory of " + node().name +
            " was deleted or replaced while the node was running: the node gives up "
            "leadership and restarts with the current contents of the directory");
    fail("the data directory was deleted or replaced");
  }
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
