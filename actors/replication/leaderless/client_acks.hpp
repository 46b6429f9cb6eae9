#pragma once
/// Acknowledges durable entries directly to the clients that count write quorums (`coordinator =
/// "client"`). Runs inside the coordinator of a node that has a replica.
///
/// A client's batch subscribes the client until the batch's deadline. Each WriteAck names the
/// entries that have become durable since the previous one. If a WriteAck is lost, a later WriteAck
/// or the client's retry completes the request. The epoch of a WriteAck is the assignment version.

#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>

namespace understudy::leaderless {

class client_acks {
 public:
  explicit client_acks(node_actor& self) : self_(self) {}

  /// Subscribes `client` until `deadline`. A new subscriber immediately gets the recent entries,
  /// because an entry can arrive before the client's batch.
  void subscribe(const understudy::address& client, time_point deadline,
                 const multi_writer::replication_progress& progress);
  /// Acknowledges the newly durable entries of the replica's `incarnation` to all subscribers.
  void on_progress(std::uint64_t incarnation, const multi_writer::replication_progress& progress);

 private:
  void send(const understudy::address& client, const crdt::version_vector& entries) const;

  node_actor& self_;
  std::uint64_t incarnation_ = 0;
  std::uint64_t assignment_version_ = 0;
  crdt::version_vector acknowledged_;
  std::map<understudy::address, time_point> subscribers_;
};

}  // namespace understudy::leaderless
