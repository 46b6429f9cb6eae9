// The program that actor_crash_test runs: kv, plus one actor per node that crashes other actors of
// the node on request.
//
// A request is a file named NODE.ACTOR.throw or NODE.ACTOR.kill in the directory that the
// environment variable CRASH_REQUESTS names. The gauge crash_target_id{actor="ACTOR"} holds the CAF
// id of each actor that a request can name, or 0 while the node has no such actor.
//
// `run --node all` runs all nodes in one process.
#include <understudy/app.hpp>

#include "actors/node/frontend.hpp"
#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <cstdio>
#include <cstdlib>
#include <stdexcept>
#include <string>

namespace understudy {
namespace {

class crash_injector final : public node_actor {
 public:
  crash_injector(caf::actor_config& config, node_ptr context)
      : node_actor(config, std::move(context)) {}

 protected:
  caf::behavior make_behavior() override {
    poll_requests();
    return serve({});
  }

 private:
  void poll_requests() {
    const auto& actors = *node().registry;
    const auto partition = actors.find(replica_key("kv"));
    // A Raft role receives the frames that are addressed to the role's supervisor.
    const auto receiver = actors.receiver(replica_key("kv"));
    crash_if_requested("role", receiver == partition ? caf::actor{} : receiver);
    crash_if_requested("partition", partition);
    crash_if_requested("storage", actors.find(actor_key_of("storage/kv/1")));
    crash_if_requested("monitor", actors.find(monitor_key()));
    after(std::chrono::milliseconds{10}, [this] { poll_requests(); });
  }

  void crash_if_requested(const std::string& actor_name, const caf::actor& target) {
    node()
        .metrics->make_gauge("crash_target_id", "CAF id of the actor", {{"actor", actor_name}})
        .set(target ? static_cast<double>(target.id()) : 0);
    if (!target) return;
    if (take_request(actor_name + ".throw"))
      post(target, task{[] { throw std::runtime_error{"injected crash"}; }});
    if (take_request(actor_name + ".kill")) kill_now(target);
  }

  /// Removes the file of `request`. Returns true if the file existed.
  bool take_request(const std::string& request) const {
    const char* directory = std::getenv("CRASH_REQUESTS");
    return directory != nullptr &&
           std::remove((std::string{directory} + "/" + node().name + "." + request).c_str()) == 0;
  }
};

caf::actor spawn_crash_injector(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<crash_injector>(node);
}

}  // namespace
}  // namespace understudy

int main(int argc, char** argv) {
  // process_cluster always passes `--node NAME` last. Without that option, `run` runs all nodes.
  if (argc > 3 && std::string{argv[argc - 1]} == "all") argc -= 2;
  return understudy::main(argc, argv, [] {
    return understudy::app{
        .name = "kv",
        .services = {kv::make_service()},
        .frontends = {std::make_shared<understudy::frontend>(kv::redis_frontend())},
        .actors = {{"crash injector", understudy::spawn_crash_injector}}};
  });
}
