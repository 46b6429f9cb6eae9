#pragma once
/// The admin interface before a seat that answers as the test says.

#include "actors/node/admin/admin_actor.hpp"
#include "actors/node/admin/admin_api.hpp"
#include "actors/node/admin/gateway.hpp"
#include "runtime/live/live_clock.hpp"
#include "runtime/live/live_random.hpp"
#include "runtime/net/http/http_client.hpp"

#include <caf/actor_system.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/send.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <thread>

#include "messages/leader_follower.capnp.h"
#include "messages/members.capnp.h"
#include "messages/request.capnp.h"
#include "messages/status.capnp.h"
#include "tests/app/json_test.capnp.h"

namespace understudy::test {

using json_test::Everything;
using testing::HasSubstr;

inline const std::string leaders = "/api/v1/leaders/";

struct silent_log final : understudy::log_sink {
  void write(understudy::severity, std::string_view,
             std::initializer_list<understudy::log_field>) override {}
};

/// What the seat says to every request.
struct script {
  std::string role = "leader";
  std::string leader = "a";
  std::string why;
  bool disk_full = false;
  understudy::message::Outcome outcome = understudy::message::Outcome::DONE;
  understudy::message::Reason reason = understudy::message::Reason::DISK_FULL;  ///< unless done
  bool silent = false;
  understudy::message::Acknowledge asked =
      understudy::message::Acknowledge::SERVICE;  ///< of the newest request
  understudy::message::ReadMode reads = understudy::message::ReadMode::LEADER;
  std::uint64_t stale_us = 0, after = 0;
  std::string transfer_refused;
  bool successor_leads = true;  ///< after a transfer
  /// Of changes of members; nothing: it has no members.
  std::optional<understudy::message::ConfChangeReply::Outcome> change;
  std::string added;                    ///< a member, if not empty
  bool mute = false;                    ///< answers no request
  std::atomic<std::uint64_t> heard{0};  ///< requests, once each
};

class fake_replica final : public understudy::node_actor {
 public:
  fake_replica(caf::actor_config& config, understudy::node_ptr node, std::shared_ptr<script> says)
      : node_actor(config, std::move(node)), says_(std::move(says)) {}

  caf::behavior make_behavior() override {
    register_as(understudy::replica_key("things"));
    understudy::dispatch_table table{{
        understudy::on<understudy::message::StatusRequest>(
            [this](auto, const understudy::sender& from) { tell(from); }),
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
              answer(batch, from);
            }),
        understudy::on<understudy::message::WatchLeader>(
            [this](auto, const understudy::sender& from) {
              tell_leader(from, understudy::node_id_of("b"));
            }),
        understudy::on<understudy::message::TransferRequest>(
            [this](auto request, const understudy::sender& from) {
              send_frame<understudy::message::TransferReply>(
                  from.reply_address(), {}, [&](auto answer) {
                    answer.setNonce(request.getNonce());
                    answer.setStarted(says_->transfer_refused.empty());
                    answer.setReason(says_->transfer_refused);
                  });
              if (says_->successor_leads) tell_leader(from, {request.getNode()});
            }),
        understudy::on<understudy::message::ConfChangeRequest>(
            [this](understudy::message::ConfChangeRequest::Reader request,
                   const understudy::sender& from) {
              send_frame<understudy::message::ConfChangeReply>(
                  from.reply_address(), {}, [&](auto answer) {
                    answer.setNonce(request.getNonce());
                    answer.setOutcome(*says_->change);
                    answer.setText(std::string{request.getNode()} + " at " +
                                   std::string{request.getAddress()});
                  });
            }),
    }};
    return serve(std::move(table));
  }

 private:
  void tell_leader(const understudy::sender& from, understudy::node_id leader) {
    send_frame<understudy::message::LeaderChanged>(
        from.reply_address(), understudy::epoch{4},
        [&](auto changed) { changed.setLeader(leader.value); });
  }

  void tell(const understudy::sender& from) {
    if (says_->silent) return;
    send_frame<understudy::message::ServiceStatus>(from.reply_address(), {}, [this](auto status) {
      status.setName("things");
      status.setRole(says_->role);
      status.setEpoch(3);
      status.setLeader(says_->leader);
      if (!says_->why.empty()) status.setReason(says_->why);
      status.setDiskFull(says_->disk_full);
      status.setCommitIndex(9);
      status.setAppliedIndex(9);
      status.setLastIndex(10);
      auto replicas = status.initReplicas(1);
      replicas[0].setNode("b");
      replicas[0].setMatchIndex(8);
      replicas[0].setLagEntries(2);
      if (says_->change) status.initMembers(1)[0].setName("a");
      if (!says_->added.empty()) status.initMembers(1)[0].setName(says_->added);
    });
  }

  // The reply carries the request's own text.
  void answer(understudy::message::SubmitBatch::Reader batch, const understudy::sender& from) {
    const auto last = batch.getRequests()[batch.getRequests().size() - 1].getSequence();
    says_->heard = std::max<std::uint64_t>(says_->heard, last);
    if (says_->mute) return;
    says_->asked = batch.getAcknowledge();
    says_->reads = batch.getReads();
    says_->stale_us = batch.getStalenessMicros();
    says_->after = batch.getMinIndex();
    auto asked = batch.getRequests()[0];
    capnp::MallocMessageBuilder memory;
    auto made = memory.initRoot<Everything>();
    made.setText(asked.getBody().getAs<Everything>().getText());
    made.setSigned(-1);
    auto bytes = understudy::to_bytes(memory);
    send_frame<understudy::message::ReplyBatch>(from.reply_address(), {}, [&](auto replies) {
      replies.setSession(batch.getSession());
      replies.setIndex(42);
      replies.setStalenessKnown(batch.getReads() == understudy::message::ReadMode::BOUNDED);
      replies.setStalenessMicros(1500);
      auto reply = replies.initReplies(1)[0];
      reply.setSequence(asked.getSequence());
      reply.setOutcome(says_->outcome);
      reply.setReason(says_->outcome == understudy::message::Outcome::DONE
                          ? understudy::message::Reason::NONE
                          : says_->reason);
      reply.setText(says_->outcome == understudy::message::Outcome::DONE ? "" : "no space left");
      reply.setBody({reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()});
    });
  }

  std::shared_ptr<script> says_;
};

inline understudy::service things() {
  understudy::service s{"things"};
  s.on<Everything, Everything>(
      [](Everything::Reader request) { return request.getText(); },
      [](understudy::record<Everything>&, Everything::Reader, Everything::Builder) {});
  return s;
}

struct AdminApi : testing::Test {
  caf::actor_system_config config;
  caf::actor_system system{config};
  std::shared_ptr<understudy::node_status_table> members =
      std::make_shared<understudy::node_status_table>();
  std::shared_ptr<script> says = std::make_shared<script>();
  understudy::node_ptr node = make_node();
  std::vector<caf::actor> actors{
      system.spawn<fake_replica>(node, says), understudy::spawn_gateway(system, node, "things"),
      understudy::spawn_admin(system, node, {understudy::reported_service{"things"}}, members)};
  understudy::admin_api api{node, {things()}, {understudy::service_config{.name = "things"}}};
  std::unique_ptr<understudy::http_server> server;
  understudy::endpoint where{"127.0.0.1", 0};

  understudy::node_ptr make_node() {
    auto made = std::make_shared<understudy::node_context>();
    made->cluster = "demo";
    made->name = "a";
    made->id = understudy::node_id_of("a");
    made->nodes = {{understudy::node_id_of("a"), "a"}, {understudy::node_id_of("b"), "b"}};
    made->timing.request_timeout = std::chrono::milliseconds{200};
    made->ports.clock = std::make_shared<understudy::live_clock>(system);
    made->ports.random = std::make_shared<understudy::live_random>();
    made->ports.log = std::make_shared<silent_log>();
    made->metrics = std::make_shared<understudy::metrics>();
    made->registry = std::make_shared<understudy::actor_registry>();
    return made;
  }

  // An actor is listed in its first turn.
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
    where.port = server->port();
    server->serve([&with](understudy::http_request request, const understudy::http_reply& reply) {
      with.handle(std::move(request), reply);
    });
  }

  void TearDown() override {
    server.reset();
    for (auto& actor : actors) caf::anon_send_exit(actor, caf::exit_reason::kill);
    actors.clear();
  }

  understudy::http_response ask(const understudy::http_request& request) {
    auto answer = understudy::http_call(where, request, std::chrono::seconds{30});
    return answer ? *answer : understudy::http_response{0, answer.error().text};
  }
  understudy::http_response get(std::string path) { return ask({"GET", std::move(path), ""}); }
  understudy::http_response post(std::string path, std::string body) {
    return ask({"POST", "/api/v1/services/" + std::move(path), std::move(body)});
  }
};

}  // namespace understudy::test
