#include "runtime/node/data_directory_monitor.hpp"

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
    schedule_check();
    return serve({});
  }

 private:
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
  if (!disk.is_in_place())
    if (auto claimed = disk.claim(node->cluster, node->name); !claimed)
      throw std::runtime_error{claimed.error().text};
  return system.spawn<data_directory_monitor>(node);
}

}  // namespace understudy
