#include "tests/apps/kv/frontend/frontend_node.hpp"

#include "actors/client/service_client.hpp"
#include "actors/replication/replica/replica_loading.hpp"
#include "runtime/live/net/live_sockets.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_random.hpp"

#include <caf/io/middleman.hpp>
#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>

#include <future>
#include <stdexcept>

namespace kv::test {

void waiting_log::write(understudy::severity, std::string_view event,
                        std::initializer_list<understudy::log_field> fields) {
  std::lock_guard lock{mutex_};
  auto& added = lines_.emplace_back();
  added.event = event;
  for (const auto& each : fields) added.fields.emplace_back(each.name, each.value);
  changed_.notify_all();
}

bool waiting_log::wait_for(const std::string& event) {
  std::unique_lock lock{mutex_};
  return changed_.wait_for(lock, std::chrono::seconds{60}, [&] {
    for (const auto& each : lines_)
      if (each.event == event) return true;
    return false;
  });
}

std::string waiting_log::field(const std::string& event, const std::string& name) {
  std::lock_guard lock{mutex_};
  for (const auto& each : lines_)
    if (each.event == event)
      for (const auto& [key, value] : each.fields)
        if (key == name) return value;
  return {};
}

frontend_node::frontend_node(redis_options options, const std::string& host,
                             std::chrono::milliseconds request_timeout) {
  auto node = std::make_shared<understudy::node_context>();
  node->cluster = "test";
  node->name = "a";
  node->id = understudy::node_id_of("a");
  node->incarnation = 1;
  node->views->publish({.nodes = {{node->id, "a"}}});
  node->timing.request_timeout = request_timeout;
  // Prevents the client from retrying requests that the fake replica holds.
  node->timing.election_timeout_min = request_timeout;
  node->ports.clock = std::make_shared<understudy::live_clock>(system_.actors());
  node->ports.random = std::make_shared<understudy::live_random>();
  node->ports.log = log_;
  node->ports.loop = system_.loop();
  node->ports.sockets = std::make_shared<understudy::live_sockets>(node);
  node_ = node;
  caf::actor_config config{system_.loop()};
  replica_ =
      system_.actors().spawn_class<fake_replica, caf::no_spawn_options>(config, node_, script_);
  on_loop([] {});  // Wait for the replica to register before starting the frontend.
  auto started = redis_frontend(options).start(system_.actors(), node_, {host, 0}, {});
  if (!started) throw std::runtime_error{started.error().text};
  frontend_ = *started;
  port_ = understudy::parse_endpoint(log_->field("redis_listening", "at"))->port;
}

frontend_node::~frontend_node() {
  stop_frontend();
  caf::anon_send_exit(replica_, caf::exit_reason::user_shutdown);
}

void frontend_node::set_loading(bool loading) {
  const auto key = understudy::loading_key(understudy::replica_key("kv"));
  if (loading)
    node_->registry->add(key, replica_);
  else
    node_->registry->remove(key, replica_);
}

void frontend_node::request_frontend_stop() {
  caf::anon_send_exit(frontend_, caf::exit_reason::user_shutdown);
}

bool frontend_node::wait_for_frontend() {
  caf::scoped_actor self{system_.actors()};
  bool ended = false;
  self->monitor(frontend_);
  self->receive([&](const caf::down_msg&) { ended = true; },
                caf::after(std::chrono::seconds{60}) >> [] {});
  return ended;
}

void frontend_node::stop_frontend() {
  request_frontend_stop();
  wait_for_frontend();
}

void frontend_node::on_loop(std::function<void()> f) {
  std::promise<void> done;
  caf::anon_send(replica_, understudy::task{[&] {
                   f();
                   done.set_value();
                 }});
  done.get_future().wait();
}

understudy::result<caf::actor> frontend_node::start_another(const understudy::endpoint& where) {
  return redis_frontend().start(system_.actors(), node_, where, {});
}

}  // namespace kv::test
