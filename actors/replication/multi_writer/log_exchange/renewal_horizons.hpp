#pragma once
/// Tracks for each peer which renewals this replica may lack, so that the expiry sweep erases no
/// record that the peer has renewed (actors/replication/multi_writer/crdt/renewal.hpp). Sends
/// nothing.
///
/// Each status names the time of its sender's clock. Once this replica has applied the entries of
/// that status, it has every renewal that the peer made before that time. A peer that is silent can
/// only renew the versions that it has. The sweep therefore spares just the versions that existed
/// while the peer was reachable, which bounds the memory however long the peer stays away.
///
/// Suppose that the link between a and b fails, and that c still reaches both. Node b then receives
/// new versions of node a through c, and may renew them. Each status therefore passes on the
/// sender's horizons of its other peers.

#include "actors/replication/multi_writer/crdt/renewal.hpp"
#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"

#include <map>
#include <optional>
#include <vector>

namespace understudy::multi_writer {

class renewal_horizons {
 public:
  /// The arguments must outlive this object.
  renewal_horizons(const node_context& node, const store& local_store, const peer_table& peers)
      : node_(node), store_(local_store), peers_(peers) {}

  /// Advances the horizons. Call on each heartbeat.
  void tick();
  /// Adds the local time, and the horizons of all peers but `receiver`, to a status.
  void fill_status(message::SyncStatus::Builder status, node_id receiver) const;
  /// Returns the horizon of each peer that may have executed requests.
  std::vector<crdt::peer_horizon> all() const;

 private:
  /// What a peer had at one moment.
  struct sample {
    std::uint64_t incarnation = 0;
    crdt::version_vector entries = {};
    horizon_report report = {};
  };
  struct tracked_peer {
    std::optional<sample> pending = {};  ///< A sample whose entries are not all applied yet.
    horizon_report reached = {};         ///< The report of the latest sample that is applied.
    std::int64_t shared_until_ms = 0;    ///< See peer_horizon::shared_until_ms.
    bool was_reachable = false;          ///< At the latest heartbeat.
  };

  void advance(tracked_peer& known, const peer_state& remote) const;
  std::int64_t shared_until_ms(const tracked_peer& known, const peer_state& remote) const;
  crdt::peer_horizon horizon_of(const peer_state& remote) const;

  const node_context& node_;
  const store& store_;
  const peer_table& peers_;
  std::map<node_id, tracked_peer> tracked_;
  std::int64_t time_ms_ = 0;  ///< The cluster time at the latest heartbeat.
};

}  // namespace understudy::multi_writer
