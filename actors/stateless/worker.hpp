#pragma once
/// The seat of a service that keeps no records here (replication "none"): every node has one, and
/// each executes what it is sent. Routers spread requests over them; clients of this node use their
/// own.
///
/// Receives OpenSession, SubmitBatch, WatchLeader (this node answers, always), StatusRequest, and
/// from routers HealthCheck and DrainNoted. Sends the answers; Draining to routers. An id is
/// executed once, unless its type may be executed twice: answers are kept until the client has them
/// (answer_table), and a session of a former seat is refused. A handler that throws has its request
/// rejected; one that writes a record too, as there are none.
/// On user_shutdown it drains: tells the routers that were heard lately, goes on executing until
/// each has noted it (so nothing of theirs is on its way any more) or drain_max has passed, then
/// refuses what is left in its mailbox as stopping, and ends.

#include <understudy/actor.hpp>
#include <understudy/service.hpp>

#include "actors/replica/replies.hpp"
#include "actors/replica/reply_cache.hpp"

#include <map>
#include <optional>
#include <set>

#include "messages/request.capnp.h"
#include "messages/routing.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

/// `frame_bytes`: the longest frame that links carry.
caf::actor spawn_stateless_worker(caf::actor_system& system, const node_ptr& node,
                                  service definition, std::size_t frame_bytes = 64u << 20);

class stateless_worker final : public node_actor {
 public:
  static constexpr duration drain_timeout = std::chrono::milliseconds{500};

  stateless_worker(caf::actor_config& config, node_ptr node, service definition,
                   std::size_t frame_bytes);

  const char* name() const override { return "stateless seat"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void handle_submit_batch(message::SubmitBatch::Reader batch, const understudy::sender& from);
  /// nullopt: it gets no answer.
  std::optional<reply_cache::cached_reply> execute_one(session_id session,
                                                       message::Request::Reader request);
  reply_cache::cached_reply run_handler(message::Request::Reader request);
  void handle_health_check(message::HealthCheck::Reader check, const understudy::sender& from);
  void send_status(const understudy::sender& to);

  void start_drain();
  void finish_drain();

  service service_;
  std::size_t frame_bytes_;
  reply_cache replies_;
  std::map<understudy::address, time_point> routers_;  ///< last heard
  std::set<understudy::address> awaiting_drain_ack_;   ///< while draining
  bool stopped_ = false;
};

}  // namespace understudy
