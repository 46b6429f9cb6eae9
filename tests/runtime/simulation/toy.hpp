#pragma once
/// Minimal node programs for testing the simulator. In the main program, every node sends
/// heartbeats to all other nodes and can append each received heartbeat to a file through the
/// executor.

#include "runtime/node/node_actor.hpp"
#include "runtime/node/program.hpp"
#include "runtime/simulation/simulation.hpp"

#include <caf/actor_system.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "messages/link.capnp.h"

namespace understudy::toy {

/// The observations of all toy actors in one simulation. The test owns the object, which outlives
/// the actors.
struct observations {
  /// The number of heartbeats received, by receiver name.
  std::map<std::string, std::uint64_t> heartbeats_received;
  /// The number of heartbeats received, by (sender, receiver).
  std::map<std::pair<std::string, std::string>, std::uint64_t> heartbeats_from;
  /// The first 10,000 sequence numbers in arrival order, by (sender, receiver).
  std::map<std::pair<std::string, std::string>, std::vector<std::uint64_t>> order;
  /// The number of heartbeat timer ticks, by node name.
  std::map<std::string, std::uint64_t> ticks;
  /// The file size known to be durable, by node name.
  std::map<std::string, std::uint64_t> synced;
};

inline actor_key heartbeat_actor_key() {
  return actor_key_of("toy");
}

/// Sends numbered heartbeats to all other nodes and records the received heartbeats.
class heartbeat_actor final : public node_actor {
 public:
  heartbeat_actor(caf::actor_config& config, node_ptr node, std::shared_ptr<observations> seen,
                  duration interval, bool stores)
      : node_actor(config, std::move(node)),
        seen_(std::move(seen)),
        interval_(interval),
        stores_(stores) {}

 private:
  caf::behavior make_behavior() override {
    register_as(heartbeat_actor_key());
    if (stores_) log_ = open_log();
    tick();
    return serve(dispatch_table{{on<message::Heartbeat>(
        [this](message::Heartbeat::Reader heartbeat, const understudy::sender& from) {
          on_heartbeat(heartbeat, from);
        })}});
  }

  void tick() {
    ++seen_->ticks[node().name];
    ++sequence_;
    for (const auto& member : node().nodes()) {
      if (member.id == node().id) continue;
      (void)send_frame<message::Heartbeat>(
          {member.id, heartbeat_actor_key()}, {},
          [this](message::Heartbeat::Builder heartbeat) { heartbeat.setSequence(sequence_); });
    }
    after(interval_, [this] { tick(); });
  }

  void on_heartbeat(message::Heartbeat::Reader heartbeat, const understudy::sender& from) {
    const auto sequence = heartbeat.getSequence();
    const auto pair = std::make_pair(node().name_of(from.node), node().name);
    ++seen_->heartbeats_received[node().name];
    ++seen_->heartbeats_from[pair];
    if (seen_->order[pair].size() < 10'000) seen_->order[pair].push_back(sequence);
    if (stores_) store(sequence);
  }

  std::shared_ptr<file> open_log() {
    auto opened = node().ports.disk->open("heartbeats", open_mode::create);
    if (!opened) throw std::runtime_error{opened.error().text};
    (void)node().ports.disk->sync_directory("");
    written_ = *(*opened)->size();
    return std::move(*opened);
  }

  void store(std::uint64_t sequence) {
    const auto at = written_;
    written_ += sizeof sequence;
    auto worked = std::make_shared<bool>(false);
    auto item = [log = log_, at, sequence, worked] {
      const auto* bytes = reinterpret_cast<const std::byte*>(&sequence);
      *worked = log->write_at(at, {bytes, sizeof sequence}) && log->sync();
    };
    node().ports.executor->run(lane::log, item, handle(), task{[this, worked, end = written_] {
                                 if (*worked) seen_->synced[node().name] = end;
                               }});
  }

  std::shared_ptr<observations> seen_;
  duration interval_;
  bool stores_;
  std::shared_ptr<file> log_;
  std::uint64_t sequence_ = 0;
  std::uint64_t written_ = 0;
};

/// Returns a node program that runs a heartbeat_actor. If `stores` is true, the actor writes and
/// syncs each received sequence number.
inline node_program heartbeat_program(std::shared_ptr<observations> seen,
                                      duration interval = std::chrono::milliseconds{20},
                                      bool stores = false) {
  return [seen, interval, stores](caf::actor_system& system, const node_ptr& node) {
    return caf::actor_cast<caf::actor>(system.spawn<heartbeat_actor>(node, seen, interval, stores));
  };
}

/// A root actor that calls `f(self)` at startup and then keeps running.
class scripted final : public node_actor {
 public:
  using script = std::function<void(scripted&)>;
  scripted(caf::actor_config& config, node_ptr node, script f)
      : node_actor(config, std::move(node)), script_(std::move(f)) {}

 private:
  caf::behavior make_behavior() override {
    register_as(heartbeat_actor_key());
    if (script_) script_(*this);
    return serve({});
  }

  script script_;
};

/// Returns a node program that runs a `scripted` actor. `f` may be empty.
inline node_program scripted_program(scripted::script f) {
  return [f](caf::actor_system& system, const node_ptr& node) {
    return caf::actor_cast<caf::actor>(system.spawn<scripted>(node, f));
  };
}

}  // namespace understudy::toy
