#include "runtime/node/id_keeper.hpp"

#include "runtime/health/node_learnt.hpp"
#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <set>

#include "messages/link.capnp.h"

namespace us {

namespace {

actor_key id_keeper_key() {
  return actor_key_of("cluster id");
}

class id_keeper final : public node_actor {
 public:
  using node_actor::node_actor;

 protected:
  caf::behavior make_behavior() override {
    listen_as(id_keeper_key());
    if (known().none())
      ask();
    else
      keep(known());  // the data directory may have been deleted since the node's start
    return serve(dispatch_table{{
        on<message::ClusterQuery>([this](auto query, const us::sender& from) {
          (void)send_frame<message::ClusterReply>(from.where(), {}, [&](auto reply) {
            reply.setRound(query.getRound());
            reply.setId(known().value);
          });
        }),
        on<message::ClusterReply>([this](auto reply, const us::sender& from) {
          heard(from.node, {reply.getId()}, reply.getRound());
        }),
    }});
  }

 private:
  cluster_id known() const { return node().identity->id(); }
  std::size_t others() const { return node().nodes.size() - 1; }
  bool first() const { return node().nodes.front().id == node().id; }

  void ask() {
    if (!known().none()) return;
    ++round_;
    without_.clear();
    for (const auto& other : node().nodes)
      if (other.id != node().id)
        (void)send_frame<message::ClusterQuery>({other.id, key()}, {},
                                                [this](auto query) { query.setRound(round_); });
    make_if_none();
    after(node().timing.heartbeat_silence_max / 4, [this] { ask(); });
  }

  void heard(node_id from, cluster_id id, std::uint64_t round) {
    if (!known().none()) return;
    if (!id.none()) return keep(id);
    if (round == round_ && node().has_node(from)) without_.insert(from);
    make_if_none();
  }

  void make_if_none() {
    if (first() && without_.size() == others()) keep({node().ports.random->next() | 1});
  }

  /// On the disk first: what others have learnt must not be made anew after a crash.
  void keep(cluster_id id) {
    if (std::exchange(storing_, true)) return;
    run_job(
        lane::bulk,
        [id, disk = node().ports.disk] {
          return load_cluster_id(*disk) == id ? status{us::done{}} : store_cluster_id(*disk, id);
        },
        [this, id](const status& stored) {
          storing_ = false;  // after a failure the next round or start tries again
          if (!stored) return;
          node().identity->learn(id);
          node().ports.log->write(severity::info, "cluster_id", {{"id", shown(id)}});
          post(node().directory->find(links_key()), cluster_id_known{});
        });
  }

  std::uint64_t round_ = 0;
  std::set<node_id> without_;  ///< who answered this round that it has none
  bool storing_ = false;
};

}  // namespace

caf::actor spawn_id_keeper(caf::actor_system& system, const node_ptr& node) {
  // Another directory may have been put in the place of the one that the node has read it from.
  if (const auto id = load_cluster_id(*node->ports.disk); !id.none()) node->identity->learn(id);
  return system.spawn<id_keeper>(node);
}

}  // namespace us
