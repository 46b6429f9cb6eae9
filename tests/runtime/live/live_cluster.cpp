#include "tests/runtime/live/live_cluster.hpp"

#include "runtime/core/transport/socket.hpp"
#include "tests/support/free_ports.hpp"

#include <caf/actor_system.hpp>

namespace understudy::test {

namespace {

// Test heartbeats use the Hello type, because links would send real Heartbeat frames as urgent
// frames.
using heartbeat = message::Hello;

class echo_actor final : public node_actor {
 public:
  echo_actor(caf::actor_config& config, node_ptr node, const std::string& key)
      : node_actor(config, std::move(node)) {
    register_as(actor_key_of(key));
  }
  caf::behavior make_behavior() override {
    return serve(
        dispatch_table{{on<heartbeat>([this](heartbeat::Reader b, const understudy::sender& from) {
          (void)send_frame<heartbeat>(from.reply_address(), {}, [&](heartbeat::Builder reply) {
            reply.setIncarnation(b.getIncarnation());
          });
        })}});
  }
};

class listener_actor final : public node_actor {
 public:
  listener_actor(caf::actor_config& config, node_ptr node, const std::string& key,
                 std::shared_ptr<event_recorder> to, std::uint64_t every)
      : node_actor(config, std::move(node)), to_(std::move(to)), every_(every) {
    register_as(actor_key_of(key));
  }
  caf::behavior make_behavior() override {
    return serve(
        dispatch_table{{on<heartbeat>([this](heartbeat::Reader b, const understudy::sender&) {
          in_order_ = in_order_ && b.getIncarnation() == ++last_;
          if (!in_order_)
            to_->add("out of order " + std::to_string(b.getIncarnation()));
          else if (last_ % every_ == 0)
            to_->add("received " + std::to_string(b.getIncarnation()) + ".");
        })}});
  }

 private:
  std::shared_ptr<event_recorder> to_;
  std::uint64_t every_;
  std::uint64_t last_ = 0;
  bool in_order_ = true;
};

}  // namespace

cluster_config make_cluster(const std::vector<std::string>& names, const std::string& home) {
  cluster_config cluster;
  cluster.name = "demo";
  for (const auto& name : names) {
    node_config node;
    node.name = name;
    node.address = {"127.0.0.1", understudy::free_ports(1).front()};
    node.data = home + "/" + name;
    cluster.nodes.push_back(node);
  }
  return cluster;
}

running_node start_node(live_system& system, const cluster_config& cluster, const std::string& name,
                        std::shared_ptr<local_network> local) {
  running_node started;
  live_node_options options;
  options.local = std::move(local);
  options.log = std::make_shared<recording_log_sink>(started.log);
  const node_config* own = nullptr;
  for (const auto& each : cluster.nodes)
    if (each.name == name) own = &each;
  auto created = make_live_node(system, cluster, *own, options);
  if (!created) throw std::runtime_error{created.error().text};
  started.live = std::move(*created);
  return started;
}

caf::actor spawn_echo(live_system& system, const node_ptr& node, const std::string& key) {
  return system.actors().spawn<echo_actor>(node, key);
}

caf::actor spawn_listener(live_system& system, const node_ptr& node, const std::string& key,
                          std::shared_ptr<event_recorder> to, std::uint64_t every) {
  return system.actors().spawn<listener_actor>(node, key, std::move(to), every);
}

frame make_heartbeat(const node_ptr& from, const std::string& from_key, const std::string& to_key,
                     std::uint64_t sequence) {
  return make_frame<heartbeat>({0, {from->id, actor_key_of(from_key)}, actor_key_of(to_key), {}},
                               [&](heartbeat::Builder b) { b.setIncarnation(sequence); });
}

void stop_actors(live_system& system, std::initializer_list<caf::actor> actors) {
  caf::scoped_actor self{system.actors()};
  for (const auto& each : actors) {
    caf::anon_send_exit(each, caf::exit_reason::user_shutdown);
    self->wait_for(each);
  }
}

}  // namespace understudy::test
