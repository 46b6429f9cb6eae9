// Unit tests for `service_client` with a manual clock. The test fakes the local replica and the
// other nodes. Covers which requests the client resends, to which nodes, and in which session.
#include <understudy/actor.hpp>

#include "actors/client/service_client.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace understudy::test {
namespace {

/// A fake local replica that records all frames from the client.
class recording_replica final : public node_actor {
 public:
  recording_replica(caf::actor_config& config, node_ptr node, std::vector<frame>* frames)
      : node_actor(config, std::move(node)), frames_(frames) {}

 protected:
  caf::behavior make_behavior() override {
    register_as(replica_key("things"));
    return serve({}, {}, [this](const frame& f) { frames_->push_back(f); });
  }

 private:
  std::vector<frame>* frames_;
};

using outcomes = std::map<std::uint64_t, outcome_kind>;

class client_actor final : public node_actor {
 public:
  client_actor(caf::actor_config& config, node_ptr node, std::shared_ptr<service_client>* client,
               outcomes* completed)
      : node_actor(config, std::move(node)), client_(client), completed_(completed) {}

 protected:
  caf::behavior make_behavior() override {
    const auto key = actor_key_of("host");
    register_as(key);
    *client_ = service_client::make(
        shared_node(), handle(), key, {.service = "things"},
        [this](request_sequence s, const outcome& o) { completed_->emplace(s.value, o.kind); });
    return serve(dispatch_table{(*client_)->handlers()});
  }

 private:
  std::shared_ptr<service_client>* client_;
  outcomes* completed_;
};

class ServiceClient : public testing::Test {
 protected:
  ServiceClient() {
    replica_ = test_node_.system().spawn<recording_replica>(test_node_.node(), &frames_);
    test_node_.run();
    client_actor_ =
        test_node_.system().spawn<client_actor>(test_node_.node(), &client_, &completed_);
    test_node_.run();
  }
  ~ServiceClient() override {
    client_.reset();
    for (auto& each : {client_actor_, replica_}) caf::anon_send_exit(each, caf::exit_reason::kill);
    test_node_.run();
  }

  template <class Body, class Fill>
  void deliver(Fill&& fill, const std::string& from = "a") {
    const auto replica = replica_key("things");
    caf::anon_send(client_actor_,
                   make_frame<Body>({0, {node_id_of(from), replica}, actor_key_of("host"), {}},
                                    std::forward<Fill>(fill)));
    test_node_.run();
  }
  /// Replies to the most recent OpenSession request with the given session id.
  void open(std::uint64_t session) {
    std::uint64_t nonce = 0;
    for (const auto& f : frames_) {
      if (f.type() != capnp::typeId<message::OpenSession>()) continue;
      opened_frame opened{f};
      nonce = opened.body<message::OpenSession>().getNonce();
    }
    deliver<message::SessionOpened>([&](message::SessionOpened::Builder opened) {
      opened.setNonce(nonce);
      opened.setSession(session);
    });
  }
  std::uint64_t submit(std::size_t count = 1) {
    const auto first = client_->submit(count, [](std::size_t, message::Request::Builder) {});
    test_node_.run();
    return first.value;
  }
  void send_reply(std::uint64_t session, std::uint64_t sequence, message::Outcome outcome,
                  message::Reason reason) {
    deliver<message::ReplyBatch>([&](message::ReplyBatch::Builder batch) {
      batch.setSession(session);
      auto reply = batch.initReplies(1)[0];
      reply.setSequence(sequence);
      reply.setOutcome(outcome);
      reply.setReason(reason);
    });
  }
  void set_leader(const std::string& leader, const std::vector<std::string>& replica_names = {}) {
    deliver<message::LeaderChanged>([&](message::LeaderChanged::Builder changed) {
      changed.setLeader(leader.empty() ? 0 : node_id_of(leader).value);
      // A change of executor among replicas is not a failure.
      changed.setGraceful(!replica_names.empty());
      auto all = changed.initReplicas(static_cast<unsigned>(replica_names.size()));
      for (unsigned i = 0; i < all.size(); ++i) all.set(i, node_id_of(replica_names[i]).value);
    });
  }
  /// Acknowledges that `replica_name` has stored the request's log entry on disk. The write quorum
  /// is 2.
  void send_ack(const std::string& replica_name, std::uint64_t sequence, std::uint64_t entry) {
    deliver<message::ReplyBatch>(
        [&](message::ReplyBatch::Builder batch) {
          batch.setSession(70);
          batch.setAcksRequired(2);
          auto reply = batch.initReplies(1)[0];
          reply.setSequence(sequence);
          reply.setEntryId(entry);
        },
        replica_name);
  }
  /// Returns the messages sent to other nodes since the previous call. For example, "c: b executes
  /// 1" is a batch sent to c that names b as the executor of request 1.
  std::vector<std::string> sent_to_others() {
    std::vector<std::string> found;
    for (const auto& [to, f] : std::exchange(test_node_.network().sent, {})) {
      opened_frame opened{f};
      auto text = test_node_.node()->name_of(to) + ": ";
      if (f.type() == capnp::typeId<message::SubmitBatch>()) {
        const auto batch = opened.body<message::SubmitBatch>();
        text += test_node_.node()->name_of({batch.getExecutor()}) + " executes";
        for (auto each : batch.getRequests()) text += " " + std::to_string(each.getSequence());
      } else if (f.type() == capnp::typeId<message::ExecuteStandby>()) {
        text +=
            "execute " + std::to_string(opened.body<message::ExecuteStandby>().getFirstSequence());
      }
      found.push_back(text);
    }
    return found;
  }
  std::size_t batches_sent() const {
    return static_cast<std::size_t>(std::count_if(frames_.begin(), frames_.end(), [](auto& f) {
      return f.type() == capnp::typeId<message::SubmitBatch>();
    }));
  }
  /// Returns the sorted, distinct sequence numbers of the requests that were sent in `session`.
  std::vector<std::uint64_t> sent_in_session(std::uint64_t session) const {
    std::vector<std::uint64_t> sequences;
    for (const auto& f : frames_) {
      if (f.type() != capnp::typeId<message::SubmitBatch>()) continue;
      opened_frame opened{f};
      auto batch = opened.body<message::SubmitBatch>();
      if (batch.getSession() != session) continue;
      for (auto request : batch.getRequests()) sequences.push_back(request.getSequence());
    }
    std::sort(sequences.begin(), sequences.end());
    sequences.erase(std::unique(sequences.begin(), sequences.end()), sequences.end());
    return sequences;
  }

  manual_node test_node_;
  std::vector<frame> frames_;
  outcomes completed_;
  std::shared_ptr<service_client> client_;
  caf::actor replica_, client_actor_;
};

// The session expires with two requests in flight. The request that was rejected with
// SESSION_EXPIRED was certainly not executed, so the client resends that request in a new session.
// The outcome of the other request is unknown, and resending in a new session could execute the
// request twice.
TEST_F(ServiceClient, ResendsOnlyRejectedRequestsInNewSession) {
  open(70);
  const auto rejected_request = submit();
  const auto unanswered = submit();
  EXPECT_EQ(sent_in_session(70), (std::vector<std::uint64_t>{rejected_request, unanswered}));
  send_reply(70, rejected_request, message::Outcome::REJECTED, message::Reason::SESSION_EXPIRED);
  open(71);
  test_node_.advance(std::chrono::seconds{1});
  EXPECT_EQ(sent_in_session(71), std::vector<std::uint64_t>{rejected_request});
  send_reply(70, unanswered, message::Outcome::DONE, message::Reason::NONE);
  send_reply(71, rejected_request, message::Outcome::DONE, message::Reason::NONE);
  EXPECT_EQ(completed_,
            (outcomes{{rejected_request, outcome_kind::done}, {unanswered, outcome_kind::done}}));
}

// The request was sent twice, so the first copy may have been executed before the session expired.
TEST_F(ServiceClient, ReportsUnknownWhenSessionOfResentRequestExpires) {
  open(70);
  const auto request = submit();
  test_node_.advance(std::chrono::seconds{2});  // The client resends the unanswered request.
  send_reply(70, request, message::Outcome::REJECTED, message::Reason::SESSION_EXPIRED);
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::unknown}}));
}

// Regression test for a bug seen with full disks on all nodes. A client on an idle follower queried
// the leader together with a request, and resent the request when the leader's name arrived. The
// client then could not treat a rejection as final.
TEST_F(ServiceClient, DoesNotResendWhenLeaderIsUnchanged) {
  open(70);
  set_leader("b");
  const auto rejected_request = submit();
  set_leader("b");
  EXPECT_EQ(batches_sent(), 1u);
  send_reply(70, rejected_request, message::Outcome::REJECTED, message::Reason::DISK_FULL);
  EXPECT_EQ(completed_, (outcomes{{rejected_request, outcome_kind::rejected}}));
  const auto moved = submit();
  set_leader("c");
  EXPECT_EQ(batches_sent(), 3u) << "the request must be resent to the new leader";
  send_reply(70, moved, message::Outcome::REJECTED, message::Reason::DISK_FULL);
  EXPECT_EQ(completed_.count(moved), 0u) << "the other copy may still be executed";
  submit();
  set_leader("");
  set_leader("c");
  EXPECT_EQ(batches_sent(), 5u) << "the request must be resent after a period without a leader";
}

// One request of a batch is rejected, and then the leader changes. The new leader must not execute
// the request that the caller already knows as rejected.
TEST_F(ServiceClient, DoesNotResendRejectedRequest) {
  open(70);
  set_leader("b");
  const auto rejected_request = submit(2);
  send_reply(70, rejected_request, message::Outcome::REJECTED, message::Reason::DISK_FULL);
  ASSERT_EQ(completed_, (outcomes{{rejected_request, outcome_kind::rejected}}));
  frames_.clear();
  set_leader("c");
  EXPECT_EQ(sent_in_session(70), std::vector{rejected_request + 1});
}

// Poison requests: a request whose handler crashes the process would crash every leader in turn.
// After two leaders have failed with the request pending, the client stops resending.
TEST_F(ServiceClient, DoesNotSendPoisonRequestToThirdLeader) {
  open(70);
  set_leader("b");
  const auto request = submit();
  for (const auto* leader : {"", "c", ""}) set_leader(leader);
  EXPECT_EQ(batches_sent(), 2u) << "to b and c";
  set_leader("a");
  test_node_.advance(std::chrono::seconds{4});
  EXPECT_EQ(batches_sent(), 2u);
  EXPECT_EQ(completed_.count(request), 0u) << "a reply may still arrive";
  test_node_.advance(std::chrono::seconds{2});
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::unknown}}));
  const auto next = submit();
  EXPECT_EQ(sent_in_session(70), (std::vector{request, next}));
}

using texts = std::vector<std::string>;

// Leaderless replication with coordinator = "client". The client runs on node a, which is also a
// replica.
TEST_F(ServiceClient, SendsToAllReplicasAndWaitsForWriteQuorum) {
  open(70);
  set_leader("b", {"a", "b", "c"});
  const auto request = submit();
  EXPECT_EQ(sent_to_others(), (texts{"b: b executes 1", "c: b executes 1"}));
  EXPECT_EQ(batches_sent(), 1u) << "one batch to the local replica";
  send_ack("b", request, 50);
  EXPECT_TRUE(completed_.empty());
  send_ack("a", request, 50);
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::done}}));
}

TEST_F(ServiceClient, AsksNextExecutorToExecuteItsStandbyCopy) {
  open(70);
  set_leader("b", {"a", "b", "c"});
  test_node_.advance(std::chrono::milliseconds{1});
  submit();
  (void)sent_to_others();
  set_leader("c", {"a", "c"});
  EXPECT_EQ(sent_to_others(), texts{"c: execute 1"});
  test_node_.advance(std::chrono::seconds{1});
  EXPECT_EQ(sent_to_others().front(), "c: c executes 1") << "an unanswered request must be resent";
}

// Node b was the original executor of the request, so b keeps no standby copy.
TEST_F(ServiceClient, ResendsFullRequestToOriginalExecutor) {
  open(70);
  set_leader("b", {"a", "b", "c"});
  test_node_.advance(std::chrono::milliseconds{1});
  submit();
  set_leader("c", {"a", "b", "c"});
  (void)sent_to_others();
  set_leader("b", {"a", "b", "c"});
  EXPECT_EQ(sent_to_others(), (texts{"b: b executes 1", "c: b executes 1"}));
}

// Node c was not serving when request 1 was sent, and so has no standby copy. The standby copy of
// the second batch contains request 2, which the caller already knows as rejected. The client must
// resend requests 1 and 3 in full.
TEST_F(ServiceClient, ResendsInFullWhenStandbyCopyIsMissingOrStale) {
  open(70);
  set_leader("b", {"a", "b"});
  test_node_.advance(std::chrono::milliseconds{1});
  submit();
  set_leader("b", {"a", "b", "c"});
  test_node_.advance(std::chrono::milliseconds{1});
  const auto rejected_request = submit(2);
  send_reply(70, rejected_request, message::Outcome::REJECTED, message::Reason::DISK_FULL);
  ASSERT_EQ(completed_, (outcomes{{rejected_request, outcome_kind::rejected}}));
  (void)sent_to_others();
  set_leader("c", {"a", "c"});
  EXPECT_EQ(sent_to_others(), (texts{"c: c executes 1", "c: c executes 3"}));
}

}  // namespace
}  // namespace understudy::test
