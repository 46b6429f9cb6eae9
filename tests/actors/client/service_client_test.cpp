// Unit tests for `service_client` with a manual clock. The test fakes the local replica and the
// other nodes. Covers which requests the client resends, to which nodes, and in which session.
#include "actors/client/service_client.hpp"
#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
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
  void deliver(Fill&& fill, const std::string& from = "a", epoch sent_in = {}) {
    const auto replica = replica_key("things");
    caf::anon_send(client_actor_,
                   make_frame<Body>({0, {node_id_of(from), replica}, actor_key_of("host"), sent_in},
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
  std::uint64_t submit(std::size_t count = 1, const submit_options& options = {}) {
    const auto first = client_->submit(
        count, [](std::size_t, message::Request::Builder) {}, 16, options);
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
  void set_leader(const std::string& leader) {
    deliver<message::LeaderChanged>([&](message::LeaderChanged::Builder changed) {
      changed.setLeader(leader.empty() ? 0 : node_id_of(leader).value);
    });
  }
  /// Announces the routing of a leaderless service. All replicas have the given incarnation.
  void set_routing(const std::string& executor, const std::vector<std::string>& running,
                   bool client_coordinates = true, std::uint64_t incarnation = 1) {
    deliver<message::LeaderChanged>([&](message::LeaderChanged::Builder changed) {
      const auto fill = [&](message::ReplicaId::Builder replica, const std::string& name) {
        replica.setNode(node_id_of(name).value);
        replica.setIncarnation(incarnation);
      };
      changed.setGraceful(true);
      auto routing = changed.initRouting();
      routing.setClientCoordinates(client_coordinates);
      routing.setUnavailable(running.empty());
      if (!executor.empty()) fill(routing.initExecutor(), executor);
      auto replicas = routing.initReplicas(static_cast<unsigned>(running.size()));
      for (unsigned i = 0; i < replicas.size(); ++i) fill(replicas[i], running[i]);
    });
  }
  /// Sends a reply from b that is final once two replicas have stored `entry`.
  void send_held_reply(std::uint64_t sequence, std::uint64_t entry) {
    deliver<message::ReplyBatch>(
        [&](message::ReplyBatch::Builder batch) {
          batch.setSession(70);
          batch.setAcksRequired(2);
          batch.setEntryOrigin(origin);
          batch.setEntryNumber(entry);
          batch.initReplies(1)[0].setSequence(sequence);
        },
        "b");
  }
  /// Acknowledges that `replica` has stored all entries up to `entry`.
  void send_ack(const std::string& replica, std::uint64_t entry, std::uint64_t incarnation = 1) {
    crdt::version_vector durable;
    durable.advance_to({{origin}, entry});
    std::string bytes;
    durable.encode(bytes);
    deliver<message::WriteAck>(
        [&](message::WriteAck::Builder ack) {
          ack.setIncarnation(incarnation);
          ack.setDurableVector(kj::arrayPtr(bytes.data(), bytes.size()).asBytes());
        },
        replica);
  }
  /// Returns the batches sent to other nodes since the previous call. For example, "c: b executes
  /// 1" is a batch sent to c that names b as the executor of request 1.
  std::vector<std::string> sent_to_others() {
    std::vector<std::string> found;
    for (const auto& [to, each] : std::exchange(test_node_.network().sent, {}))
      found.push_back(test_node_.node()->name_of(to) + ": " + describe_batch(each));
    return found;
  }
  /// Returns the distinct batches sent to the local node since the previous call.
  std::set<std::string> sent_locally() {
    std::set<std::string> found;
    for (const auto& each : std::exchange(frames_, {}))
      if (each.type() == capnp::typeId<message::SubmitBatch>()) found.insert(describe_batch(each));
    return found;
  }
  std::string describe_batch(const frame& encoded) {
    opened_frame opened{encoded};
    const auto batch = opened.body<message::SubmitBatch>();
    const node_id executor{batch.getExecutor().getNode()};
    auto text = (executor.is_none() ? "any" : test_node_.node()->name_of(executor)) + " executes";
    for (auto each : batch.getRequests()) text += " " + std::to_string(each.getSequence());
    return text;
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

  static constexpr std::uint64_t origin = 9;  ///< The origin of all acknowledged entries.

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

// -- Leaderless replication. The client runs on node a.

using texts = std::vector<std::string>;
using text_set = std::set<std::string>;

TEST_F(ServiceClient, SendsOnlyToTheLocalCoordinatorByDefault) {
  open(70);
  set_routing("b", {"b", "c"}, /*client_coordinates=*/false);
  submit();
  EXPECT_EQ(sent_locally(), text_set{"b executes 1"});
  EXPECT_EQ(sent_to_others(), texts{});
}

TEST_F(ServiceClient, SendsToAllReplicasAndWaitsForWriteQuorum) {
  open(70);
  set_routing("b", {"a", "b", "c"});
  const auto request = submit();
  EXPECT_EQ(sent_to_others(), (texts{"b: b executes 1", "c: b executes 1"}));
  EXPECT_EQ(sent_locally(), text_set{"b executes 1"});
  send_held_reply(request, 50);
  for (int i = 0; i < 2; ++i) send_ack("b", 50);
  EXPECT_TRUE(completed_.empty()) << "a replica counts once";
  send_ack("a", 49);
  EXPECT_TRUE(completed_.empty()) << "a has stored only earlier entries";
  send_ack("c", 50, /*incarnation=*/2);
  EXPECT_TRUE(completed_.empty()) << "that incarnation of c is not known to be running";
  send_ack("a", 51);
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::done}}));
}

TEST_F(ServiceClient, CountsAcknowledgementsThatOvertakeTheReply) {
  open(70);
  set_routing("b", {"a", "b", "c"});
  const auto request = submit();
  for (const auto* replica : {"a", "c"}) send_ack(replica, 50);
  EXPECT_TRUE(completed_.empty());
  send_held_reply(request, 50);
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::done}}));
}

// Node c may have lost its disk since the acknowledgement.
TEST_F(ServiceClient, ForgetsAcknowledgementsOfFailedReplicas) {
  open(70);
  set_routing("b", {"a", "b", "c"});
  const auto request = submit();
  send_held_reply(request, 50);
  send_ack("c", 50);
  set_routing("b", {"a", "b"});
  send_ack("b", 50);
  EXPECT_TRUE(completed_.empty());
  test_node_.advance(std::chrono::seconds{6});
  EXPECT_EQ(completed_, (outcomes{{request, outcome_kind::unknown}}));
}

TEST_F(ServiceClient, RetriesWritesOnlyAtTheOriginalReplica) {
  open(70);
  set_routing("b", {"b", "c"});
  submit();
  (void)sent_locally();
  set_routing("c", {"b", "c"});
  submit();
  test_node_.advance(std::chrono::seconds{2});
  EXPECT_EQ(sent_locally(), (text_set{"b executes 1", "c executes 2"}));
}

TEST_F(ServiceClient, ReportsWritesAsUnknownAndRetriesReadsWhenTheReplicaFails) {
  open(70);
  set_routing("b", {"b", "c"});
  const auto write = submit();
  submit(1, {.read_only = true});
  (void)sent_locally();
  set_routing("c", {"c"});
  EXPECT_EQ(completed_, (outcomes{{write, outcome_kind::unknown}}));
  EXPECT_EQ(sent_locally(), text_set{"any executes 2"});
}

TEST_F(ServiceClient, ReportsWritesAsUnknownWhenTheReplicaRestarts) {
  open(70);
  set_routing("b", {"b", "c"});
  const auto write = submit();
  set_routing("b", {"b", "c"}, /*client_coordinates=*/true, /*incarnation=*/2);
  EXPECT_EQ(completed_, (outcomes{{write, outcome_kind::unknown}}));
}

TEST_F(ServiceClient, RejectsWritesWhenNoReplicaIsReachable) {
  open(70);
  set_routing("", {});
  const auto write = submit();
  test_node_.advance(std::chrono::seconds{1});
  EXPECT_EQ(completed_, (outcomes{{write, outcome_kind::rejected}}));
  EXPECT_EQ(batches_sent(), 0u);
}

TEST_F(ServiceClient, AcceptsTheNextLeadersRejectionOnceTheFirstAttemptIsRedirected) {
  open(70);
  const auto announce = [this](const std::string& leader, epoch current) {
    deliver<message::LeaderChanged>(
        [&](auto notice) { notice.setLeader(node_id_of(leader).value); }, "a", current);
  };
  announce("b", {1});
  const auto write = submit();
  test_node_.advance(std::chrono::seconds{2});
  ASSERT_GT(batches_sent(), 1u);
  announce("c", {2});
  const auto respond = [&](const std::string& from, epoch current, message::Outcome outcome,
                           bool is_final) {
    deliver<message::ReplyBatch>(
        [&](message::ReplyBatch::Builder batch) {
          batch.setSession(70);
          batch.setIndex(5);
          auto reply = batch.initReplies(1)[0];
          reply.setSequence(write);
          reply.setOutcome(outcome);
          reply.setIsFinal(is_final);
        },
        from, current);
  };
  for (const bool is_first_attempt : {false, true}) {
    respond("b", {1}, message::Outcome::REDIRECTED, is_first_attempt);
    respond("c", {2}, message::Outcome::REJECTED, false);
    EXPECT_EQ(completed_,
              (is_first_attempt ? outcomes{{write, outcome_kind::rejected}} : outcomes{}));
  }
}

TEST(AttemptHistory, AcceptsTheNextLeadersRejectionOnlyAfterARedirectAndACommit) {
  const auto a = node_id_of("a"), b = node_id_of("b");
  for (const bool has_retried_at_a : {false, true}) {
    attempt_history attempts;
    EXPECT_TRUE(attempts.prepare_send(a, {1}).is_none());
    attempts.record_send({}, true);
    if (has_retried_at_a) (void)attempts.prepare_send(a, {1});
    EXPECT_EQ(attempts.prepare_send(b, {2}), epoch{2});
    attempts.record_first_redirect(b);
    EXPECT_FALSE(attempts.are_settled_by({2}, true)) << "the first attempt is still on its way";
    attempts.record_first_redirect(a);
    EXPECT_TRUE(attempts.are_settled_by({2}, true));
    EXPECT_FALSE(attempts.are_settled_by({2}, false));
    EXPECT_FALSE(attempts.are_settled_by({1}, true)) << "b may execute the retry";
  }
}

}  // namespace
}  // namespace understudy::test
