#include "actors/node/cluster_id_actor.hpp"

#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/node_actor.hpp"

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
    if (known_id().is_none()) {
      query_peers();
    } else if (!node().view()->is_provisional) {
      // Store the id again, because the data directory may have been deleted since the node
      // started.
      persist(known_id());
    }
    return serve(dispatch_table{{
        on<message::ClusterIdQuery>(std::bind_front(&cluster_id_actor::on_query, this)),
        on<message::ClusterIdReply>(std::bind_front(&cluster_id_actor::on_reply, this)),
    }});
  }

 private:
  void on_query(message::ClusterIdQuery::Reader query, const understudy::sender& from) {
    (void)send_frame<message::ClusterIdReply>(from.reply_address(), {}, [&](auto reply) {
      reply.setRound(query.getRound());
      reply.setId(known_id().value);
    });
  }

  void on_reply(message::ClusterIdReply::Reader reply, const understudy::sender& from) {
    if (!known_id().is_none()) return;

    // A cluster has at most one id, so an id is valid whichever round has brought it.
    if (const cluster_id id{reply.getId()}; !id.is_none()) {
      persist(id);
      return;
    }

    // A reply of an earlier round is no proof, because the peer may have got an id since.
    if (reply.getRound() == round_ && node().has_node(from.node))
      peers_without_id_.insert(from.node);
    maybe_generate_id();
  }

  cluster_id known_id() const { return node().identity->id(); }
  std::size_t peer_count() const { return node().nodes().size() - 1; }
  bool is_first_node() const { return node().nodes().front().id == node().id; }

  void query_peers() {
    if (!known_id().is_none()) return;
    after(node().timing.heartbeat_timeout / 4, [this] { query_peers(); });
    // A node that waits for its first view gets the id with that view.
    if (node().view()->is_provisional) return;
    ++round_;
    peers_without_id_.clear();
    for (const auto& other : node().nodes())
      if (other.id != node().id)
        (void)send_frame<message::ClusterIdQuery>({other.id, key()}, {},
                                                  [this](auto query) { query.setRound(round_); });
    // A cluster of one node gets no replies.
    maybe_generate_id();
  }

  void maybe_generate_id() {
    // Only one node may generate the id. The lowest bit keeps it from being 0, which means none.
    if (is_first_node() && peers_without_id_.size() == peer_count())
      persist({node().ports.random->next() | 1});
  }

  /// Stores `id` on disk and only then publishes the id. Otherwise a crash could make this node
  /// generate a second id after other nodes have adopted the first id.
  void persist(cluster_id id) {
    if (storing_) return;
    storing_ = true;
    run_on_lane(
        lane::bulk,
        [id, disk = node().ports.disk] {
          return load_cluster_id(*disk) == id ? status{understudy::done{}}
                                              : store_cluster_id(*disk, id);
        },
        [this, id](const status& stored) {
          storing_ = false;  // After a failed write, the next query round or restart retries.
          if (!stored) return;
          node().identity->set_id(id);
          node().ports.log->write(severity::info, "cluster_id", {{"id", format_cluster_id(id)}});
          post(node().registry->find(links_key()), cluster_id_known{});
        });
  }

  std::uint64_t round_ = 0;
  /// The peers that replied in the current round that they have no cluster id.
  std::set<node_id> peers_without_id_;
  bool storing_ = false;
};

}  // namespace

caf::actor spawn_cluster_id_actor(caf::actor_system& system, const node_ptr& node) {
  // Reload the id, because the data directory may have been replaced since the node started.
  if (const auto id = load_cluster_id(*node->ports.disk); !id.is_none()) node->identity->set_id(id);
  return system.spawn<cluster_id_actor>(node);
}

}  // namespace understudy
