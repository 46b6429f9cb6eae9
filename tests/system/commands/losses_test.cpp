// Tests the `losses` command with real processes on loopback. Writes that an async leader
// acknowledged but never replicated must be listed, exported and replayed from the loss journal.
#include <understudy/record.hpp>

#include "actors/entity/builtin_requests.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/program.hpp"
#include "tests/support/waiting.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <memory>
#include <regex>

#include "apps/samples/counter/counter.capnp.h"
#include "messages/entity.capnp.h"

namespace {

using testing::HasSubstr;

const std::string counter_program = COUNTER_PROGRAM;

class Losses : public testing::Test {
 protected:
  Losses() {
    write_config(file_, 3);
    write_config(unreachable_config_, 6);
  }

  /// Writes a configuration file. `http` is the index in ports_ of the first node's admin port.
  void write_config(const std::string& file, std::size_t http) const {
    // A leader without followers steps down after twice the election timeout. The long timeout
    // leaves the test time to write to such a leader.
    std::ofstream out{file};
    out << "[cluster]\nname = \"demo\"\n[timing]\nelection_timeout_min_ms = 4000\n"
        << "[service.counter]\nacknowledge = \"async\"\n";
    for (unsigned i = 0; i < 3; ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      out << "[[node]]\nname = \"" << name << "\"\naddress = \"127.0.0.1:" << ports_[i]
          << "\"\nadmin = \"127.0.0.1:" << ports_[http + i] << "\"\ndata = \"" << data(name)
          << "\"\n";
    }
  }

  std::string data(const std::string& node) const { return directory_.path() + "/" + node; }
  void start(const std::string& node) {
    nodes_[node] = std::make_unique<test::program>(
        counter_program, std::vector<std::string>{"run", "--config", file_, "--node", node});
  }
  void kill(const std::string& node) { nodes_.erase(node); }
  test::run_result run(const std::string& command, std::vector<std::string> more) {
    more.insert(more.begin(), {command, "--config", file_});
    return test::run(counter_program, more);
  }
  /// Adds `amount` to the counter `name` through `node`. Exits with 0 if the cluster has a leader.
  test::run_result add(int amount, const std::string& node, const std::string& name = "x") {
    return run("call", {"--node", node, "counter", name, "Add",
                        R"({"amount":)" + std::to_string(amount) + "}"});
  }
  /// Reads the counter `name` by adding 0. Fails the test and returns -1 if the request fails.
  int value(const std::string& node, const std::string& name = "x") {
    const auto read = add(0, node, name);
    std::smatch total;
    EXPECT_TRUE(std::regex_search(read.output, total, std::regex{"\"value\":([0-9]+)"}))
        << read.output;
    return total.empty() ? -1 : std::stoi(total[1]);
  }
  understudy::endpoint admin(const std::string& node) const {
    return {"127.0.0.1", ports_[3 + static_cast<unsigned>(node[0] - 'a')]};
  }
  /// Returns the state of the counter x as JSON text, or an empty string if the read fails.
  std::string read_x(const std::string& node) const {
    const auto read = understudy::http_call(
        admin(node), {"GET", "/api/v1/services/counter/counter/x", ""}, std::chrono::seconds{30});
    return read && (*read).status == 200 ? (*read).body : "";
  }
  /// Starts a client that sends an Add with quorum acknowledgement. Returns the running client once
  /// the request is on the disk of `node`.
  std::unique_ptr<test::program> add_by_quorum(int amount, const std::string& node) {
    const auto before = read_x(node);
    auto client = std::make_unique<test::program>(
        counter_program, std::vector<std::string>{"call", "--config", file_, "--node", node,
                                                  "--acknowledge", "quorum", "counter", "x", "Add",
                                                  R"({"amount":)" + std::to_string(amount) + "}"});
    // With async acknowledgement, a read waits until the data that it has read is on the disk.
    EXPECT_TRUE(eventually([&] {
      const auto now = read_x(node);
      return !now.empty() && now != before;
    }));
    return client;
  }
  void expect_replay_skips_modified_keys(const std::string& node);
  void expect_failed_replay_can_be_retried(const std::string& data);
  void expect_copies_and_uncertain_need_flags(const std::string& node);
  test::run_result losses(std::vector<std::string> more) {
    more.insert(more.begin(), {"losses", "--data"});
    return test::run(counter_program, more);
  }
  template <class F>
  static bool eventually(F done) {
    return understudy::test::eventually(done, std::chrono::seconds{90});
  }
  std::string leader() {
    std::string found;
    EXPECT_TRUE(eventually([&] {
      const auto status = run("status", {"--json"});
      std::smatch match;
      if (status.code == 0 &&
          std::regex_search(status.output, match, std::regex{"\"leader\":\"([abc])\""}))
        found = match[1];
      return !found.empty();
    }));
    return found;
  }

  test::temporary_directory directory_;
  std::string file_ = directory_.path() + "/counter.toml";
  /// A configuration file whose admin ports have no listener, so that every node is unreachable.
  std::string unreachable_config_ = directory_.path() + "/nobody.toml";
  std::vector<std::uint16_t> ports_ = understudy::free_ports(9);
  std::map<std::string, std::unique_ptr<test::program>> nodes_;
};

understudy::loss lost_add(std::uint64_t index, int amount, const std::string& from) {
  capnp::MallocMessageBuilder memory;
  memory.initRoot<Add>().setAmount(amount);
  const auto call = understudy::entities::make_invoke(
      {"counter", "x", capnp::typeId<Add>(), memory.getRoot<capnp::AnyPointer>().asReader()});
  understudy::loss lost_write;
  lost_write.key = {{9}, {index}, 0};
  lost_write.service = "counter";
  lost_write.origin_node = from;
  lost_write.node = "a";
  lost_write.keys = {understudy::entities::stored_entity_key("counter", "x")};
  lost_write.type = capnp::typeId<understudy::message::Invoke>();
  lost_write.body = understudy::to_bytes(*call);
  return lost_write;
}

/// Replays a journal with three lost writes. The two writes to y are replayed. The write to x is
/// skipped, because x was modified after the loss.
void Losses::expect_replay_skips_modified_keys(const std::string& node) {
  const auto x = value(node);
  const auto replayed = losses({data(node), "--replay", "--config", file_});
  EXPECT_EQ(replayed.code, 1);
  EXPECT_THAT(replayed.output,
              HasSubstr("skipped (records may have been modified since: keys counter[x])"));
  EXPECT_THAT(replayed.output, HasSubstr("2 replayed, 0 failed\n1 skipped: "));
  EXPECT_EQ(value(node, "y"), 11);
  EXPECT_EQ(value(node), x);
  EXPECT_THAT(losses({data(node)}).output, HasSubstr("1 acknowledged and lost"));
}

/// Replays the remaining lost write with --overwrite. The replay is recorded as failed while no
/// node is reachable, and a later replay succeeds.
void Losses::expect_failed_replay_can_be_retried(const std::string& data) {
  const auto refused = losses({data, "--replay", "--overwrite", "--config", unreachable_config_});
  EXPECT_EQ(refused.code, 1) << refused.output;
  EXPECT_THAT(refused.output, HasSubstr("0 replayed, 1 failed"));
  EXPECT_THAT(losses({data}).output, HasSubstr("counter  acknowledged  replay rejected"));
  const auto replayed = losses({data, "--replay", "--overwrite", "--config", file_});
  EXPECT_EQ(replayed.code, 0) << replayed.output;
  EXPECT_THAT(replayed.output, HasSubstr("1 replayed, 0 failed"));
}

/// Replays a synthetic journal with three entries: a copy of a write that another node executed, a
/// write in state UNCERTAIN and a write in state WITHOUT_EFFECT. The copy needs --copies, and the
/// other two entries need --uncertain.
void Losses::expect_copies_and_uncertain_need_flags(const std::string& node) {
  const auto data = directory_.path() + "/old-disk";
  {
    const auto disk = understudy::live_disk::open_directory(data);
    ASSERT_TRUE(disk) << disk.error().text;
    understudy::loss_writer journal{*disk, "counter/losses", understudy::loss_file_kind::losses,
                                    1u << 20};
    const auto copy = lost_add(1, 1000, "gone");
    const auto uncertain = lost_add(2, 10'000, "a");
    const auto without_effect = lost_add(3, 100'000, "a");
    const std::vector<std::string> entries{
        understudy::encode(copy), understudy::encode(uncertain), understudy::encode(without_effect),
        understudy::encode(
            understudy::loss_update{uncertain.key, understudy::loss_state::UNCERTAIN}),
        understudy::encode(
            understudy::loss_update{without_effect.key, understudy::loss_state::WITHOUT_EFFECT})};
    ASSERT_TRUE(journal.append(entries));
  }
  EXPECT_THAT(losses({data}).output, HasSubstr("from gone at a (copy)"));
  const auto before = value(node);
  // These losses carry no digest of their records, so a replay needs --overwrite.
  const auto replay = [&](std::vector<std::string> flags) {
    flags.insert(flags.begin(), {data, "--replay", "--overwrite", "--config", file_});
    return losses(flags).output;
  };
  EXPECT_THAT(losses({data}).output, HasSubstr("1 acknowledged and uncertain: "));
  EXPECT_THAT(replay({}), HasSubstr("entry 2 of counter: skipped (uncertain: keys counter[x])\n"));
  EXPECT_THAT(replay({}), HasSubstr("0 replayed, 0 failed\n1 skipped: "));
  EXPECT_THAT(losses({data, "--replay", "--copies", "--config", file_}).output,
              HasSubstr("entry 1 of counter: skipped (records may have been modified since"));
  EXPECT_THAT(replay({"--entry", "9/7"}), HasSubstr("there is no loss 9/7"));
  EXPECT_THAT(replay({"--copies", "--entry", "9/2"}), HasSubstr("0 replayed, 0 failed"));
  EXPECT_THAT(replay({"--copies", "--entry", "9/1"}), HasSubstr("1 replayed, 0 failed"));
  EXPECT_EQ(value(node), before + 1000);
  EXPECT_THAT(replay({"--uncertain"}), HasSubstr("2 replayed, 0 failed"));
  EXPECT_EQ(value(node), before + 111'000);
  EXPECT_THAT(replay({"--copies", "--uncertain"}), HasSubstr("0 replayed, 0 failed"));
}

TEST_F(Losses, ExplainWhatTheyCannotReplay) {
  {
    const auto disk = understudy::live_disk::open_directory(data("a"));
    ASSERT_TRUE(disk) << disk.error().text;
    auto committed = lost_add(1, 1, "b");
    committed.body.clear();
    understudy::loss_writer journal{*disk, "counter/losses", understudy::loss_file_kind::losses,
                                    1u << 20};
    ASSERT_TRUE(journal.append(
        std::vector{understudy::encode(committed), understudy::encode(lost_add(2, 1, "b"))}));
  }
  const auto replayed = losses({data("a"), "--replay", "--config", file_});
  EXPECT_EQ(replayed.code, 1);
  EXPECT_THAT(replayed.output, HasSubstr("skipped (the request is not stored: keys counter[x])"));
  EXPECT_THAT(replayed.output, HasSubstr("1 skipped: the journal has their keys, but not their"));
  EXPECT_THAT(replayed.output, HasSubstr("1 skipped: another node executed them"));
}

TEST_F(Losses, RejectAnEntryNameThatOccursInSeveralPartitions) {
  const auto disk = understudy::live_disk::open_directory(data("a"));
  ASSERT_TRUE(disk) << disk.error().text;
  ASSERT_TRUE(understudy::ensure_partition_count(**disk, "counter", 2));
  for (const std::uint32_t partition : {0u, 1u}) {
    auto lost = lost_add(1, 1, "a");
    lost.partition = {partition, 2};
    understudy::loss_writer journal{*disk,
                                    "counter/partitions/" + std::to_string(partition) + "/losses",
                                    understudy::loss_file_kind::losses, 1u << 20};
    ASSERT_TRUE(journal.append(std::vector{understudy::encode(lost)}));
  }
  const auto replay = [&](const std::string& name) {
    return losses({data("a"), "--replay", "--entry", name, "--config", file_}).output;
  };
  EXPECT_THAT(replay("9/1"), HasSubstr("ambiguous: use one of counter/0:9/1, counter/1:9/1"));
  EXPECT_THAT(replay("counter/1:9/1"), HasSubstr("\n1 skipped: "));
}

// The leader acknowledges a write that no follower receives, and is drained while it is down.
TEST_F(Losses, IncludeTheWritesOfADrainedLeader) {
  for (const std::string node : {"a", "b", "c"}) start(node);
  const auto old = leader();
  ASSERT_TRUE(eventually([&] { return run("nodes", {"undrain", old}).code == 0; }));
  ASSERT_EQ(add(1, old).code, 0);
  std::erase_if(nodes_, [&](const auto& each) { return each.first != old; });
  ASSERT_EQ(add(10, old, "y").code, 0);
  kill(old);
  for (const std::string node : {"a", "b", "c"})
    if (node != old) start(node);
  test::run_result drained;
  ASSERT_TRUE(eventually([&] {
    return (drained = run("nodes", {"drain", old})).code == 0;
  })) << drained.output;
  EXPECT_THAT(drained.output, HasSubstr(old + " is drained, but unreachable"));
  start(old);
  ASSERT_TRUE(eventually(
      [&] { return losses({data(old)}).output.find("keys counter[y]") != std::string::npos; }));
  EXPECT_THAT(losses({data(old)}).output, HasSubstr(" acknowledged and uncertain: "));
  EXPECT_EQ(losses({data(old), "--replay", "--uncertain", "--overwrite", "--config", file_}).code,
            0);
  EXPECT_EQ(value(old, "y"), 10);
}

// Three nodes use async acknowledgement, and both followers are killed. The leader acknowledges
// three writes, logs a fourth write that waits for a quorum, and is killed. The followers restart
// and elect a new leader. The old leader then rejoins and journals the four writes as lost.
TEST_F(Losses, AreListedExportedAndReplayed) {
  for (const std::string node : {"a", "b", "c"}) start(node);
  const auto old = leader();
  std::vector<std::string> others;
  for (const std::string node : {"a", "b", "c"})
    if (node != old) others.push_back(node);
  // The first write must survive, so a follower has to store the write before it is killed.
  const auto first = run(
      "call", {"--node", old, "--acknowledge", "quorum", "counter", "x", "Add", R"({"amount":1})"});
  ASSERT_EQ(first.code, 0) << first.output;
  for (const auto& node : others) kill(node);
  const auto acknowledged = add(10, old);
  ASSERT_EQ(acknowledged.code, 0) << acknowledged.output;
  ASSERT_THAT(acknowledged.output, HasSubstr("\"value\":11"));
  ASSERT_EQ(add(5, old, "y").code + add(6, old, "y").code, 0);
  const auto client = add_by_quorum(20, old);
  kill(old);
  EXPECT_EQ(client->wait(), 1) << "the quorum write must not be acknowledged: " << client->output();

  for (const auto& node : others) start(node);
  ASSERT_TRUE(eventually([&] { return add(100, others[0]).code == 0; }));
  start(old);
  test::run_result listed;
  ASSERT_TRUE(eventually([&] {
    listed = losses({data(old)});
    return listed.output.find("3 acknowledged and lost, 1 unacknowledged and lost") !=
           std::string::npos;
  })) << listed.output;
  EXPECT_THAT(listed.output, HasSubstr("counter  acknowledged  lost"));
  EXPECT_THAT(listed.output, HasSubstr("from " + old + " at " + old + "  Add  keys counter[x]"));

  EXPECT_THAT(run("status", {}).output,
              HasSubstr("the loss journal of " + old + " for counter: 3 acknowledged"));
  const auto metrics =
      understudy::http_call(admin(old), {"GET", "/metrics", ""}, std::chrono::seconds{30});
  ASSERT_TRUE(metrics) << metrics.error().text;
  EXPECT_THAT((*metrics).body,
              HasSubstr("understudy_lost_writes{kind=\"acknowledged\",service=\"counter\"} 3"));
  const auto exported = losses({data(old), "--json"});
  EXPECT_EQ(exported.code, 0);
  EXPECT_THAT(exported.output, HasSubstr("\"state\":\"lost\""));
  EXPECT_THAT(exported.output, HasSubstr("\"request\":{\"type\":\"Add\",\"body\":{"));
  EXPECT_THAT(exported.output, HasSubstr("\"amount\":10"));

  // The journal matches the data: the acknowledged increment of 10 is missing from the counter.
  const auto before = value(old);
  EXPECT_EQ(before % 100, 1) << "1 survived, and 10 is lost";

  expect_replay_skips_modified_keys(old);
  expect_failed_replay_can_be_retried(data(old));
  EXPECT_EQ(value(old), before + 10);
  const auto again = losses({data(old), "--replay", "--config", file_});
  EXPECT_THAT(again.output, HasSubstr("0 replayed, 0 failed"));
  EXPECT_THAT(losses({data(old)}).output, HasSubstr("counter  acknowledged  replayed"));
  EXPECT_EQ(value(old), before + 10);
  expect_copies_and_uncertain_need_flags(old);
}

TEST_F(Losses, CommandFailsForAMissingDirectory) {
  const auto listed = losses({directory_.path() + "/nobody"});
  EXPECT_EQ(listed.code, 2);
  EXPECT_EQ(listed.output, "there is no directory " + directory_.path() + "/nobody\n");
  const auto without = test::run(counter_program, {"losses"});
  EXPECT_EQ(without.code, 2);
  EXPECT_THAT(without.output, HasSubstr("--data is required"));
}

// Reporting zero losses would be misleading for a directory that is not a node's data directory,
// such as the parent directory.
TEST_F(Losses, CommandFailsForADirectoryThatIsNotADataDirectory) {
  for (const std::vector<std::string>& more : {std::vector<std::string>{}, {"--replay"}}) {
    std::vector<std::string> words{directory_.path(), "--config", file_};
    words.insert(words.end(), more.begin(), more.end());
    const auto listed = losses(words);
    EXPECT_EQ(listed.code, 2);
    EXPECT_THAT(listed.output,
                testing::StartsWith(directory_.path() + " is not a data directory of counter: "));
  }
}

TEST_F(Losses, CommandReportsZeroForANodeWithoutLostWrites) {
  for (const auto* node : {"a", "b", "c"}) start(node);
  test::run_result none;
  EXPECT_TRUE(eventually([&] { return (none = losses({data("a")})).code == 0; })) << none.output;
  EXPECT_EQ(
      none.output,
      "0 acknowledged and lost, 0 unacknowledged and lost, 0 dropped by the journal size limit\n");
}

}  // namespace
