// Tests session guarantees for clients that switch leaders, staleness bounds, idle leaders and
// malformed requests.
#include "actors/replication/replica/replica_id.hpp"
#include "messages/frame.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

#include <caf/actor_system.hpp>
#include <capnp/any.h>

#include <cstring>

#include "messages/multi_writer.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

call_result<counter::Total> get(simulated_cluster& cluster, const std::string& node,
                                const std::string& name, const read_policy& how) {
  return cluster.client_at(node).call<counter::Get, counter::Total>(
      [&](counter::Get::Builder to) { to.setName(name); }, {.reads = how});
}

// Network partition {a} | {b, c}: a client writes one record at a and reads another client's write
// at a. Reads at b and c with the client's session token must wait for both writes.
TEST(LeaderLeaderSessions, ClientReadsObservedWritesAfterSwitchingLeaders) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(1s);
  cluster.network().split({"a"}, {"b", "c"});
  add_now(cluster, "a", "others");
  auto wrote = add(cluster, "a", "own");
  ASSERT_TRUE(cluster.advance_until([&] { return wrote.done(); }, 5s));
  auto read = get(cluster, "a", "others", {.min_vector = wrote.session_token()});
  ASSERT_TRUE(cluster.advance_until([&] { return read.done(); }, 5s));
  EXPECT_EQ(value_at(cluster, "b", "own"), 0) << "a read without a session token must not wait";
  auto own = get(cluster, "b", "own", {.min_vector = read.session_token()});
  auto others = get(cluster, "c", "others",
                    {.mode = read_policy::kind::local, .min_vector = read.session_token()});
  cluster.advance(1s);
  EXPECT_FALSE(own.completed());
  EXPECT_FALSE(others.completed());
  cluster.network().heal();
  ASSERT_TRUE(cluster.advance_until([&] { return own.done() && others.done(); }, 2s));
  EXPECT_EQ(own.reply().getValue(), 1);
  EXPECT_EQ(others.reply().getValue(), 1);
  cluster.advance(2s);
  read = get(cluster, "a", "own", {});
  ASSERT_TRUE(cluster.advance_until([&] { return read.done(); }, 1s));
  EXPECT_TRUE(read.session_token().empty()) << "the token must be empty once all writes are stable";
}

TEST(LeaderLeaderSessions, ReadIsRejectedWhenTheSessionBarrierTimesOut) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().split({"a"}, {"b", "c"});
  auto wrote = add(cluster, "a", "x");
  ASSERT_TRUE(cluster.advance_until([&] { return wrote.done(); }, 5s));
  auto read = get(cluster, "b", "x",
                  {.mode = read_policy::kind::local, .min_vector = wrote.session_token()});
  ASSERT_TRUE(cluster.advance_until([&] { return read.completed(); }, 20s));
  EXPECT_EQ(read.outcome(), outcome_kind::rejected);
  EXPECT_EQ(read.error_message(),
            "this replica has not yet received the writes that the client saw at another replica");
}

// Idle leaders exchange version vectors too rarely to satisfy a tight staleness bound, so a leader
// queries the peers before serving a bounded read.
TEST(LeaderLeaderSessions, IdleLeaderEnforcesTheStalenessBound) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(5s);
  const read_policy recent{.mode = read_policy::kind::bounded, .staleness = 50ms};
  auto read = get(cluster, "b", "x", recent);
  ASSERT_TRUE(cluster.advance_until([&] { return read.completed(); }, 1s));
  ASSERT_TRUE(read.done()) << read.error_message();
  EXPECT_LE(*read.age(), 50ms);
  cluster.network().isolate({"b"});
  cluster.advance(1s);
  read = get(cluster, "b", "x", recent);
  ASSERT_TRUE(cluster.advance_until([&] { return read.completed(); }, 5s));
  EXPECT_EQ(read.outcome(), outcome_kind::rejected)
      << "an isolated leader cannot guarantee the staleness bound";
}

// Each leader sends a SyncStatus to each peer 50 times per second while there are new writes, and
// once per second when idle.
TEST(LeaderLeaderSessions, IdleLeadersSendFewStatusMessages) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  std::size_t told = 0;
  cluster.network().set_observer([&](const sim::frame_event& seen) {
    told += seen.type == capnp::typeId<message::SyncStatus>() ? 1 : 0;
  });
  add_now(cluster, "a", "x");
  cluster.advance(2s);
  told = 0;
  cluster.advance(2s);
  EXPECT_LE(told, 3 * 6u);
  EXPECT_GE(told, 6u);
  add_now(cluster, "b", "x");
  EXPECT_TRUE(agree(cluster, 100ms)) << "a write after an idle period must replicate promptly";
  cluster.network().set_observer({});
}

// The leaders are idle when c crashes, so no missing message has revealed the crash before the
// write starts.
TEST(LeaderLeaderSessions, IdleLeadersDetectACrashedPeerPromptly) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(5s);
  cluster.node("c").crash();
  const auto wrote = add(cluster, "a", "x", 1, {.acknowledge = acknowledgement::all});
  EXPECT_TRUE(cluster.advance_until([&] { return wrote.done(); }, 600ms))
      << "the write must wait only for live replicas";
}

/// Asks the local leader which replica a write must name, as a client does.
class executor_probe final : public node_actor {
 public:
  executor_probe(caf::actor_config& config, node_ptr context, replica_id* found)
      : node_actor(config, std::move(context)), found_(found) {}

 private:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("executor probe"));
    (void)send_frame<message::WatchLeader>({node().id, replica_key("counter")}, {}, [](auto) {});
    return serve(
        dispatch_table{{on<message::LeaderChanged>([this](auto notice, const understudy::sender&) {
          *found_ = read_replica_id(notice.getRouting().getExecutor());
          quit();
        })}});
  }

  replica_id* found_;
};

/// Builds an Add request with a capability pointer in an unknown field. A capability is valid only
/// on a live RPC connection. The handler never reads the field, but copying the request fails.
frame hostile_addition(const address& from, const replica_id& executor, std::int64_t now_ms,
                       std::uint64_t sequence, std::uint64_t once) {
  const std::string mark(76, '.');
  const auto sound = make_frame<message::SubmitBatch>(
      {0, from, replica_key("counter"), {}}, [&](message::SubmitBatch::Builder batch) {
        write_replica_id(batch.initExecutor(), executor);
        batch.setSession(77);
        batch.setFirstPending(1);
        batch.setFirstSentAt(static_cast<std::uint64_t>(now_ms) << 16);
        auto request = batch.initRequests(1)[0];
        request.setSequence(sequence);
        request.setIdempotencyKey(once);
        request.setType(capnp::typeId<counter::Add>());
        auto body = request.getBody().initAsAnyStruct(1, 2);
        body.getDataSection()[0] = 5;
        body.getPointerSection()[0].setAs<capnp::Text>("x");
        body.getPointerSection()[1].setAs<capnp::Text>(mark.c_str());
      });
  std::vector<std::byte> made{sound.payload().begin(), sound.payload().end()};
  const auto text_pointer = (mark.size() + 1) << 3 | 2;  // Upper half of a byte list pointer.
  for (std::size_t at = 0; at < made.size(); at += 8) {
    std::uint64_t word = 0;
    std::memcpy(&word, made.data() + at, 8);
    if (word >> 32 != text_pointer || word % 4 != 1) continue;
    word = 3;  // A capability pointer with index 0.
    std::memcpy(made.data() + at, &word, 8);
  }
  frame hostile;
  EXPECT_EQ(frame::decode(made, {}, hostile), frame_error::none);
  return hostile;
}

TEST(LeaderLeaderSessions, RequestThatCannotBeCopiedIsRejected) {
  simulated_cluster cluster{leaders(2, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  std::size_t answers = 0;
  cluster.network().set_observer([&](const sim::frame_event& seen) {
    answers += seen.type == capnp::typeId<message::ReplyBatch>() ? 1 : 0;
  });
  auto& node = cluster.node("a");
  replica_id executor;
  node.call([&] {
    auto& actors = node.context()->registry->find(replica_key("counter"))->home_system();
    actors.spawn<executor_probe>(node.context(), &executor);
  });
  cluster.advance(10ms);
  for (const std::uint64_t sequence : {1, 2}) {
    node.call([&] {
      post(node.context()->registry->find(replica_key("counter")),
           hostile_addition({node_id_of("b"), actor_key{99}}, executor,
                            node.context()->cluster_time_ms(), sequence, sequence - 1));
    });
    cluster.advance(1s);
  }
  EXPECT_EQ(answers, 2u);
  cluster.network().set_observer({});
  EXPECT_TRUE(leads(cluster, "a"));
  EXPECT_EQ(value_at(cluster, "a", "x"), 0);
}

}  // namespace
}  // namespace understudy::leader_leader
