#include "runtime/cluster/cluster_id_actor.hpp"

#include <understudy/actor.hpp>

#include "runtime/cluster/node_discovered.hpp"

#include <caf/actor_system.hpp>

#include <set>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

actor_key cluster_id_actor_key() {
  return actor_key_of("cluster id");
}

class cluster_id_actor final : public node_actor {
 public:
  using node_actor::node_actor;

 protected:
  caf::behavior make_behavior() override {
    register_as(cluster_id_actor_key());
    if (known_id().is_none())
      query_peers();
    else
      persist(known_id());  // the data directory may have been deleted since the node's start
    return serve(dispatch_table{{
        on<message::ClusterIdQuery>([this](auto query, const understudy::sender& from) {
          (void)send_frame<message::ClusterIdReply>(from.reply_address(), {}, [&](auto reply) {
            reply.setRound(query.getRound());
            reply.setId(known_id().value);
          });
        }),
        on<message::ClusterIdReply>([this](auto reply, const understudy::sender& from) {
          on_reply(from.node, {reply.getId()}, reply.getRound());
        }),
    }});
  }

 private:
  cluster_id known_id() const { return node().identity->id(); }
  std::size_t peer_count() const { return node().nodes.size() - 1; }
  bool is_first_node() const { return node().nodes.front().id == node().id; }

  void query_peers() {
    if (!known_id().is_none()) return;
    ++round_;
    peers_without_id_.clear();
    for (const auto& other : node().nodes)
      if (other.id != node().id)
        (void)send_frame<message::ClusterIdQuery>({other.id, key()}, {},
                                                  [this](auto query) { query.setRound(round_); });
    maybe_generate_id();
    after(node().timing.heartbeat_timeout / 4, [this] { query_peers(); });
  }

  void on_reply(node_id from, cluster_id id, std::uint64_t round) {
    if (!known_id().is_none()) return;
    if (!id.is_none()) return persist(id);
    if (round == round_ && node().has_node(from)) peers_without_id_.insert(from);
    maybe_generate_id();
  }

  void maybe_generate_id() {
    if (is_first_node() && peers_without_id_.size() == peer_count())
      persist({node().ports.random->next() | 1});
  }

  /// On the disk first: what others have learnt must not be made anew after a crash.
  void persist(cluster_id id) {
    if (std::exchange(storing_, true)) return;
    run_job(
        lane::bulk,
        [id, disk = node().ports.disk] {
          return load_cluster_id(*disk) == id ? status{understudy::done{}}
                                              : store_cluster_id(*disk, id);
        },
        [this, id](const status& stored) {
          storing_ = false;  // after a failure the next round or start tries again
          if (!stored) return;
          node().identity->set_id(id);
          node().ports.log->write(severity::info, "cluster_id", {{"id", format_cluster_id(id)}});
          post(node().registry->find(links_key()), cluster_id_known{});
        });
  }

  std::uint64_t round_ = 0;
  std::set<node_id> peers_without_id_;  ///< who answered this round that it has none
  bool storing_ = false;
};

}  // namespace

caf::actor spawn_cluster_id_actor(caf::actor_system& system, const node_ptr& node) {
  // Another directory may have been put in the place of the one that the node has read it from.
  if (const auto id = load_cluster_id(*node->ports.disk); !id.is_none()) node->identity->set_id(id);
  return system.spawn<cluster_id_actor>(node);
}

}  // namespace understudy
