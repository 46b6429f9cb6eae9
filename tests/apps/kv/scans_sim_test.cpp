// Tests operations over all keys (KEYS, expiry, FLUSHALL) in a simulated cluster. The operations
// run in chunks, while nodes crash, disks fail and the network partitions.
#include <understudy/testing.hpp>

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/scans/key_scan.hpp"
#include "tests/apps/kv/reply_keys.hpp"

#include <string>
#include <vector>

namespace kv::test {
namespace {

using namespace std::chrono_literals;
using words = std::vector<std::string>;
using reply = understudy::call_result<Reply>;

constexpr int stable_key_count = 6000;

reply submit(understudy::simulated_cluster& cluster, const std::string& at, const words& command) {
  return cluster.client_at(at).call<Command, Reply>([&](Command::Builder to) {
    auto into = to.initArguments(static_cast<unsigned>(command.size()));
    for (unsigned i = 0; i < command.size(); ++i) into.set(i, understudy::data_of(command[i]));
  });
}

std::string key_of(int i) {
  return "lasting" + std::to_string(i);
}

/// Advances the simulation until the call completes, and throws unless the call succeeded. Use only
/// while no faults are active.
reply await_success(understudy::simulated_cluster& cluster, reply call) {
  if (!cluster.advance_until([&] { return call.completed(); }, 10s) || !call.done())
    throw std::runtime_error{"not executed: " + call.error_message()};
  return call;
}

void set_stable_keys(understudy::simulated_cluster& cluster, const words& expiry = {}) {
  words command{"MSET"};
  for (int i = 0; i < stable_key_count; ++i) command.insert(command.end(), {key_of(i), "v"});
  (void)await_success(cluster, submit(cluster, "a", command));
  if (expiry.empty()) return;
  std::vector<reply> all;
  for (int i = 0; i < stable_key_count; ++i) {
    words one{expiry[0], key_of(i)};
    one.insert(one.end(), expiry.begin() + 1, expiry.end());
    all.push_back(submit(cluster, "a", one));
  }
  for (auto& each : all) (void)await_success(cluster, each);
}

/// Repeatedly runs KEYS as a series of SCANs, as a frontend does, rotating through the nodes.
/// Checks that each successful result has every stable key exactly once.
class lister {
 public:
  explicit lister(understudy::simulated_cluster& cluster) : cluster_(cluster) {
    cluster.run_every(10ms, [this] { return step(); });
  }
  int lists() const { return lists_; }

 private:
  bool step() {
    if (!scan_) scan_.emplace(keys_, key_scan::options{});
    std::erase_if(pending_, [&](const reply& each) {
      if (!each.completed()) return false;
      each.done() ? scan_->handle_reply(each.reply()) : scan_->fail("ERR " + each.error_message());
      return true;
    });
    while (const auto scan = scan_->next())
      pending_.push_back(submit(cluster_, node_, {scan->begin(), scan->end()}));
    if (scan_->is_done()) end();
    return true;
  }
  void end() {
    std::string out;
    resp_writer writer{out, false};
    while (scan_->write_chunk(writer)) {
    }
    if (out[0] == '*') {
      const auto found = keys_in(out);
      EXPECT_EQ(found.size(), stable_key_count);
      for (int i = 0; i < stable_key_count; ++i) EXPECT_EQ(found.count(key_of(i)), 1u) << i;
      ++lists_;
    }
    scan_.reset();
    node_ = node_ == "c" ? "a" : std::string(1, static_cast<char>(node_[0] + 1));
  }

  understudy::simulated_cluster& cluster_;
  const std::vector<std::string_view> keys_{"KEYS", "lasting*"};
  std::optional<key_scan> scan_;
  std::vector<reply> pending_;
  std::string node_ = "a";
  int lists_ = 0;
};

TEST(ScansInACluster, ListEachStableKeyExactlyOnce) {
  int lists = 0;
  understudy::sweep(
      {.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 3,
      [&](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, make_service};
        ASSERT_TRUE(cluster.wait_for_leader());
        set_stable_keys(cluster);
        lister tested{cluster};
        int n = 0;
        cluster.run_every(10ms, [&] {
          (void)submit(cluster, "b", {"SET", "short" + std::to_string(++n), "v", "PX", "100"});
          return true;
        });
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        lists += tested.lists();
      });
  EXPECT_GT(lists, 10);
}

TEST(ScansInACluster, RemoveExpiredKeysFromAllReplicas) {
  understudy::sweep(
      {.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 5,
      [](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, make_service};
        ASSERT_TRUE(cluster.wait_for_leader());
        set_stable_keys(cluster, {"PEXPIRE", "1000"});
        (void)await_success(cluster, submit(cluster, "a", {"SET", "ever", "v"}));
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        cluster.advance(5s);
        EXPECT_EQ(await_success(cluster, submit(cluster, "b", {"DBSIZE"})).reply().getInteger(), 1);
        cluster.advance(1s);
        EXPECT_EQ(cluster.describe_divergence(), "");
      });
}

// FLUSHALL may free memory incrementally or in the background, but no client may observe a partly
// flushed database.
TEST(ScansInACluster, FlushAllKeysAtomically) {
  understudy::sweep(
      {.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 5,
      [](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, make_service};
        ASSERT_TRUE(cluster.wait_for_leader());
        set_stable_keys(cluster);
        std::vector<reply> sizes;
        cluster.run_every(5ms, [&] {
          for (const auto& at : cluster.nodes()) sizes.push_back(submit(cluster, at, {"DBSIZE"}));
          return sizes.size() < 1000;
        });
        cluster.advance(20ms);
        const auto flush = submit(cluster, "c", {"FLUSHALL"});
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        for (const auto& size : sizes) {
          if (size.done()) {
            EXPECT_TRUE(size.reply().getInteger() == 0 ||
                        size.reply().getInteger() == stable_key_count);
          }
        }
        const auto left =
            await_success(cluster, submit(cluster, "b", {"DBSIZE"})).reply().getInteger();
        if (flush.done()) {
          EXPECT_EQ(left, 0);
        }
        cluster.advance(1s);
        EXPECT_EQ(cluster.describe_divergence(), "");
      });
}

}  // namespace
}  // namespace kv::test
