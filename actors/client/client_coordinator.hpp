#pragma once
/// The client's part of multi-writer replication: chooses the replica that a write names and, with
/// `coordinator = "client"`, counts the write quorum. Inactive until a LeaderChanged message
/// carries a routing, which only leader-leader and leaderless services send.
///
/// A write names one incarnation of one replica, and keeps that name while an attempt is in doubt.
/// The write is therefore executed at most once.
///
/// A coordinating client sends the first attempt of a write to all replicas. The named replica
/// executes the write and replies with the id of the new entry. Each replica sends WriteAck once
/// the entry is durable, and the client holds the reply until W replicas have done so. A retry goes
/// only to the named replica, whose node then counts. An acknowledgement counts only if its epoch,
/// which is the version of the partition's assignment, equals the epoch of the reply.

#include "actors/client/client_channel.hpp"
#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "actors/replication/replica/replica_id.hpp"
#include "messages/handlers.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// How one attempt of a write is sent. The default is the route of all other batches.
struct write_route {
  replica_id executor = {};
  bool to_all_replicas = false;

  friend bool operator==(const write_route&, const write_route&) = default;
};

class client_coordinator {
 public:
  explicit client_coordinator(client_channel channel) : channel_(std::move(channel)) {}

  /// Adopts the routing in `notice`, and drops the acknowledgements of replicas that have stopped.
  void update(message::LeaderChanged::Routing::Reader notice);
  /// Returns the routing, or nullopt if the service is not known to have several writers.
  const std::optional<replica_routing>& routing() const { return routing_; }
  /// Returns true if `replica` is presumed to be running, and so may still reply.
  bool is_running(const replica_id& replica) const;

  /// Returns the route for the first attempt of a write batch of size `bytes`.
  write_route choose_route(std::size_t bytes) const;
  /// Sends a SubmitBatch frame. Returns errc::none if the executing replica may receive the frame.
  [[nodiscard]] errc send(const write_route& route, const frame& batch) const;

  /// Holds a ReplyBatch frame whose field `acksRequired` is not 0.
  void hold(const frame& replies, message::ReplyBatch::Reader header);
  void record_ack(message::WriteAck::Reader ack, const sender& from);
  /// Removes and returns the held frames that have reached their write quorum. Drops the frames
  /// whose first request has an outcome, according to `is_pending`.
  std::vector<frame> take_acknowledged(const std::function<bool(request_sequence)>& is_pending);
  /// Describes the incomplete quorum of `request` for an error message. Returns an empty string if
  /// no reply to the request is held.
  std::string describe_quorum(request_sequence request) const;

 private:
  struct held_reply {
    frame replies;
    request_sequence first;
    crdt::dot entry;
    std::size_t acks_required = 0;
  };
  struct replica_acks {
    std::uint64_t incarnation = 0;
    understudy::epoch assignment_version = {};
    crdt::version_vector durable = {};
  };
  std::size_t count_acks(const held_reply& held) const;

  client_channel channel_;
  std::optional<replica_routing> routing_;
  std::map<node_id, replica_acks> acks_;
  std::vector<held_reply> held_;
};

}  // namespace understudy
