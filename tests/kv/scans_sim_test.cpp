// Work on all keys is done in pieces. Nodes crash, disks fail and networks split between the
// pieces.
#include <understudy/testing.hpp>

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/scans/key_scan.hpp"
#include "tests/kv/reply_keys.hpp"

#include <string>
#include <vector>

namespace kv::test {
namespace {

using namespace std::chrono_literals;
using words = std::vector<std::string>;
using reply = understudy::simulated_call<Reply>;

constexpr int lasting = 6000;

reply ask(understudy::simulated_cluster& cluster, const std::string& at, const words& command) {
  return cluster.client_at(at).call<Command, Reply>([&](Command::Builder to) {
    auto into = to.initArguments(static_cast<unsigned>(command.size()));
    for (unsigned i = 0; i < command.size(); ++i) into.set(i, as_data(command[i]));
  });
}

std::string key_of(int i) {
  return "lasting" + std::to_string(i);
}

/// While nothing fails.
reply done(understudy::simulated_cluster& cluster, reply asked) {
  if (!cluster.advance_until([&] { return asked.completed(); }, 10s) || !asked.done())
    throw std::runtime_error{"not executed: " + asked.error_message()};
  return asked;
}

void set_lasting_keys(understudy::simulated_cluster& cluster, const words& expiry = {}) {
  words command{"MSET"};
  for (int i = 0; i < lasting; ++i) command.insert(command.end(), {key_of(i), "v"});
  (void)done(cluster, ask(cluster, "a", command));
  if (expiry.empty()) return;
  std::vector<reply> all;
  for (int i = 0; i < lasting; ++i) {
    words one{expiry[0], key_of(i)};
    one.insert(one.end(), expiry.begin() + 1, expiry.end());
    all.push_back(ask(cluster, "a", one));
  }
  for (auto& each : all) (void)done(cluster, each);
}

/// Lists the lasting keys again and again, from one node after another, as an edge does.
class lister {
 public:
  explicit lister(understudy::simulated_cluster& cluster) : cluster_(cluster) {
    cluster.run_every(10ms, [this] { return step(); });
  }
  int lists() const { return lists_; }

 private:
  bool step() {
    if (!walk_) walk_.emplace(keys_, key_scan::options{});
    std::erase_if(open_, [&](const reply& each) {
      if (!each.completed()) return false;
      each.done() ? walk_->handle_reply(each.reply()) : walk_->fail("ERR " + each.error_message());
      return true;
    });
    while (const auto scan = walk_->next())
      open_.push_back(ask(cluster_, at_, {scan->begin(), scan->end()}));
    if (walk_->is_done()) end();
    return true;
  }
  void end() {
    std::string out;
    resp_writer writer{out, false};
    while (walk_->write_chunk(writer)) {
    }
    if (out[0] == '*') {
      const auto found = keys_in(out);
      EXPECT_EQ(found.size(), lasting);
      for (int i = 0; i < lasting; ++i) EXPECT_EQ(found.count(key_of(i)), 1u) << i;
      ++lists_;
    }
    walk_.reset();
    at_ = at_ == "c" ? "a" : std::string(1, static_cast<char>(at_[0] + 1));
  }

  understudy::simulated_cluster& cluster_;
  const std::vector<std::string_view> keys_{"KEYS", "lasting*"};
  std::optional<key_scan> walk_;
  std::vector<reply> open_;
  std::string at_ = "a";
  int lists_ = 0;
};

TEST(WalksInACluster, ListEachKeyThatIsThereThroughoutOnce) {
  int lists = 0;
  understudy::sweep(
      {.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 3,
      [&](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, make_service};
        ASSERT_TRUE(cluster.wait_for_leader());
        set_lasting_keys(cluster);
        lister tested{cluster};
        int n = 0;
        cluster.run_every(10ms, [&] {
          (void)ask(cluster, "b", {"SET", "short" + std::to_string(++n), "v", "PX", "100"});
          return true;
        });
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        lists += tested.lists();
      });
  EXPECT_GT(lists, 10);
}

TEST(WalksInACluster, RemoveWhatHasExpiredFromAllReplicas) {
  understudy::sweep({.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 5,
                    [](const understudy::cluster_options& how) {
                      understudy::simulated_cluster cluster{how, make_service};
                      ASSERT_TRUE(cluster.wait_for_leader());
                      set_lasting_keys(cluster, {"PEXPIRE", "1000"});
                      (void)done(cluster, ask(cluster, "a", {"SET", "ever", "v"}));
                      cluster.run_safety_phase();
                      cluster.run_liveness_phase();
                      cluster.advance(5s);
                      EXPECT_EQ(done(cluster, ask(cluster, "b", {"DBSIZE"})).reply().getInteger(),
                                1);
                      cluster.advance(1s);
                      EXPECT_EQ(cluster.describe_divergence(), "");
                    });
}

// Memory is given back in pieces, or by others; nobody sees half of the keys.
TEST(WalksInACluster, FlushAtOneMoment) {
  understudy::sweep(
      {.fault_intensity = understudy::intensity::rough, .fault_duration = 3s}, 5,
      [](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, make_service};
        ASSERT_TRUE(cluster.wait_for_leader());
        set_lasting_keys(cluster);
        std::vector<reply> sizes;
        cluster.run_every(5ms, [&] {
          for (const auto& at : cluster.nodes()) sizes.push_back(ask(cluster, at, {"DBSIZE"}));
          return sizes.size() < 1000;
        });
        cluster.advance(20ms);
        const auto flush = ask(cluster, "c", {"FLUSHALL"});
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        for (const auto& size : sizes) {
          if (size.done()) {
            EXPECT_TRUE(size.reply().getInteger() == 0 || size.reply().getInteger() == lasting);
          }
        }
        const auto left = done(cluster, ask(cluster, "b", {"DBSIZE"})).reply().getInteger();
        if (flush.done()) {
          EXPECT_EQ(left, 0);
        }
        cluster.advance(1s);
        EXPECT_EQ(cluster.describe_divergence(), "");
      });
}

}  // namespace
}  // namespace kv::test
