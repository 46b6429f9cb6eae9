#pragma once
/// Test fixture that serves the HTTP admin API on a loopback port, backed by a fake replica whose
/// replies each test scripts.

#include "actors/admin/http/admin_api.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "actors/client/gateway.hpp"
#include "actors/replication/replica/condition.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_random.hpp"
#include "tests/support/caf_config.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <thread>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"
#include "messages/status.capnp.h"
#include "tests/runtime/core/json/json_test.capnp.h"

namespace understudy::test {

using json_test::Everything;
using testing::HasSubstr;

inline const std::string leaders = "/api/v1/leaders/";

struct silent_log final : understudy::log_sink {
  void write(understudy::severity, std::string_view,
             std::initializer_list<understudy::log_field>) override {}
};

/// State that a test shares with the fake replica: the replies to send, and the options of the most
/// recent request.
struct replica_script {
  message::Role role = message::Role::LEADER;
  std::string leader = "a";
  std::string status_reason;
  bool disk_full = false;
  understudy::message::Outcome outcome = understudy::message::Outcome::DONE;
  /// The reason in a reply whose outcome is not DONE.
  understudy::message::Reason reason = understudy::message::Reason::DISK_FULL;
  /// If true, the replica ignores status requests.
  bool ignores_status_requests = false;
  /// The acknowledgement mode of the most recent request.
  understudy::message::Acknowledge last_acknowledge = understudy::message::Acknowledge::SERVICE;
  understudy::message::ReadMode reads = understudy::message::ReadMode::LEADER;
  std::uint64_t stale_us = 0, after = 0;
  /// The reason for rejecting a leadership transfer. If empty, the transfer starts.
  std::string transfer_rejection;
  bool successor_leads = true;  ///< Whether the target of a leadership transfer becomes leader.
  bool drops_requests = false;  ///< If true, the replica sends no replies to requests.
  std::atomic<std::uint64_t> requests_received{
      0};  ///< The number of requests received, not counting retries.
  std::atomic<unsigned> largest_batch{0};  ///< The highest number of requests in one batch.
};

class fake_replica final : public understudy::node_actor {
 public:
  fake_replica(caf::actor_config& config, understudy::node_ptr node,
               std::shared_ptr<replica_script> script)
      : node_actor(config, std::move(node)), script_(std::move(script)) {}

  caf::behavior make_behavior() override {
    register_as(understudy::replica_key("things"));
    understudy::dispatch_table table{{
        understudy::on<understudy::message::StatusRequest>(
            [this](auto, const understudy::sender& from) { send_status(from); }),
        understudy::on<understudy::message::OpenSession>(
            [this](understudy::message::OpenSession::Reader open, const understudy::sender& from) {
              send_frame<understudy::message::SessionOpened>(from.reply_address(), {},
                                                             [&](auto opened) {
                                                               opened.setNonce(open.getNonce());
                                                               opened.setSession(7);
                                                             });
            }),
        understudy::on<understudy::message::SubmitBatch>(
            [this](understudy::message::SubmitBatch::Reader batch, const understudy::sender& from) {
              send_reply(batch, from);
            }),
        understudy::on<understudy::message::WatchLeader>(
            [this](auto, const understudy::sender& from) {
              send_leader_changed(from, understudy::node_id_of("b"));
            }),
        understudy::on<understudy::message::TransferRequest>(
            [this](auto request, const understudy::sender& from) {
              // The replica also plays the leader on node b.
              node().registry->deliver(understudy::make_frame<understudy::message::TransferReply>(
                  {0, {understudy::node_id_of("b"), key()}, from.actor, {}}, [&](auto answer) {
                    answer.setStarted(script_->transfer_rejection.empty());
                    answer.setReason(script_->transfer_rejection);
                  }));
              if (script_->successor_leads)
                node().observed->leaders.update({key(), {request.getNode()}, {4}});
            }),
    }};
    return serve(std::move(table));
  }

 private:
  void send_leader_changed(const understudy::sender& from, understudy::node_id leader) {
    send_frame<understudy::message::LeaderChanged>(
        from.reply_address(), understudy::epoch{4},
        [&](auto changed) { changed.setLeader(leader.value); });
  }

  void send_status(const understudy::sender& from) {
    if (script_->ignores_status_requests) return;
    send_frame<understudy::message::ServiceStatus>(from.reply_address(), {}, [this](auto status) {
      status.setName("things");
      status.setRole(script_->role);
      status.setEpoch(3);
      status.setCaughtUp(true);
      using understudy::condition_cause, understudy::service_state, understudy::vote_state;
      understudy::write_condition(
          status, script_->leader.empty()
                      ? understudy::replica_condition{service_state::REFUSES, vote_state::CURRENT,
                                                      condition_cause::NO_LEADER}
                      : understudy::replica_condition{service_state::SERVES, vote_state::CURRENT});
      status.setLeader(script_->leader);
      if (!script_->status_reason.empty()) status.setReason(script_->status_reason);
      status.setDiskFull(script_->disk_full);
      status.setCommitIndex(9);
      status.setAppliedIndex(9);
      status.setLastIndex(10);
      auto replicas = status.initReplicas(1);
      replicas[0].setNode("b");
      replicas[0].setMatchIndex(8);
      replicas[0].setLagEntries(2);
    });
  }

  // Replies to each request of the batch, echoing the request's `text` field.
  void send_reply(understudy::message::SubmitBatch::Reader batch, const understudy::sender& from) {
    const auto last = batch.getRequests()[batch.getRequests().size() - 1].getSequence();
    script_->requests_received = std::max<std::uint64_t>(script_->requests_received, last);
    if (script_->drops_requests) return;
    script_->last_acknowledge = batch.getAcknowledge();
    script_->reads = batch.getReads();
    script_->stale_us = batch.getStalenessMicros();
    script_->after = batch.getMinIndex();
    script_->largest_batch = std::max(script_->largest_batch.load(), batch.getRequests().size());
    for (auto request : batch.getRequests()) send_reply(batch, request, from);
  }

  void send_reply(understudy::message::SubmitBatch::Reader batch,
                  understudy::message::Request::Reader request, const understudy::sender& from) {
    capnp::MallocMessageBuilder memory;
    auto created = memory.initRoot<Everything>();
    created.setText(request.getBody().getAs<Everything>().getText());
    created.setSigned(-1);
    auto bytes = understudy::to_bytes(memory);
    send_frame<understudy::message::ReplyBatch>(from.reply_address(), {}, [&](auto replies) {
      replies.setSession(batch.getSession());
      replies.setIndex(42);
      replies.setStalenessKnown(batch.getReads() == understudy::message::ReadMode::BOUNDED);
      replies.setStalenessMicros(1500);
      auto reply = replies.initReplies(1)[0];
      reply.setSequence(request.getSequence());
      reply.setOutcome(script_->outcome);
      reply.setReason(script_->outcome == understudy::message::Outcome::DONE
                          ? understudy::message::Reason::NONE
                          : script_->reason);
      reply.setText(script_->outcome == understudy::message::Outcome::DONE ? "" : "no space left");
      if (script_->outcome != understudy::message::Outcome::DONE) return;
      reply.setBody({reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()});
    });
  }

  std::shared_ptr<replica_script> script_;
};

inline understudy::service things() {
  understudy::service s{"things"};
  s.on<Everything, Everything>(
      [](Everything::Reader request) { return request.getText(); },
      [](understudy::record<Everything>&, Everything::Reader, Everything::Builder) {});
  s.on<Everything::Inner, Everything>([](Everything::Inner::Reader, Everything::Builder) {
   }).internal();
  return s;
}

/// Delivers the frames for other nodes to the local actors.
struct reflecting_network final : understudy::network {
  explicit reflecting_network(std::shared_ptr<actor_registry> actors)
      : registry(std::move(actors)) {}
  errc send(node_id, const frame& f) override {
    return registry->deliver(f) ? errc::none : errc::unreachable;
  }
  std::shared_ptr<actor_registry> registry;
};

struct AdminApi : testing::Test {
  explicit AdminApi(std::chrono::milliseconds timeout = std::chrono::milliseconds{200})
      : request_timeout(timeout) {}

  const std::chrono::milliseconds request_timeout;
  understudy::test::caf_config config;
  caf::actor_system system{config};
  std::shared_ptr<understudy::node_status_table> members =
      std::make_shared<understudy::node_status_table>();
  std::shared_ptr<replica_script> script = std::make_shared<replica_script>();
  understudy::node_ptr node = make_node();
  std::vector<caf::actor> actors{
      system.spawn<fake_replica>(node, script), understudy::spawn_gateway(system, node, "things"),
      understudy::spawn_admin(system, node, {understudy::reported_service{"things"}}, members)};
  understudy::admin_api api{node, {things()}, {understudy::service_config{.name = "things"}}};
  std::unique_ptr<understudy::http_server> server;
  understudy::endpoint server_address{"127.0.0.1", 0};

  understudy::node_ptr make_node() {
    auto created = std::make_shared<understudy::node_context>();
    created->cluster = "demo";
    created->name = "a";
    created->id = understudy::node_id_of("a");
    created->views->publish(
        {.nodes = {{understudy::node_id_of("a"), "a"}, {understudy::node_id_of("b"), "b"}}});
    created->timing.request_timeout = request_timeout;
    created->ports.clock = std::make_shared<understudy::live_clock>(system);
    created->ports.random = std::make_shared<understudy::live_random>();
    created->ports.log = std::make_shared<silent_log>();
    created->ports.network = std::make_shared<reflecting_network>(created->registry);
    return created;
  }

  // Starts the HTTP server and waits for the actors, which register asynchronously after spawning.
  void SetUp() override {
    serve(api);
    for (auto key : {understudy::replica_key("things"), understudy::gateway_key("things"),
                     understudy::admin_key()})
      while (!node->registry->find(key)) std::this_thread::yield();
  }

  void serve(const understudy::admin_api& with) {
    auto bound = understudy::http_server::bind({"127.0.0.1", 0});
    ASSERT_TRUE(bound) << bound.error().text;
    server = std::move(*bound);
    ASSERT_TRUE(server->listen({"127.0.0.1", 0}, understudy::http_port::application));
    server_address.port = server->port();
    server->serve([&with](understudy::http_request request, const understudy::http_reply& reply) {
      with.handle(std::move(request), reply);
    });
  }

  void TearDown() override {
    server.reset();
    for (auto& actor : actors) caf::anon_send_exit(actor, caf::exit_reason::kill);
    actors.clear();
  }

  understudy::http_response send_request(const understudy::http_request& request) {
    auto answer = understudy::http_call(server_address, request, std::chrono::seconds{30});
    return answer ? *answer : understudy::http_response{0, answer.error().text};
  }
  understudy::http_response get(std::string path) {
    return send_request({"GET", std::move(path), ""});
  }
  understudy::http_response post(std::string path, std::string body) {
    return send_request({"POST", "/api/v1/services/" + std::move(path), std::move(body)});
  }
};

}  // namespace understudy::test
