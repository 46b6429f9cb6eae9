// Deleted services and deleted records must leave the disks.
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/swarm/rollout_fixture.hpp"
#include "tests/swarm/workload.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy::swarm {
namespace {

using testing::HasSubstr;

/// Returns the paths of the files below `path` that contain `text`.
std::string files_with(disk& storage, const std::string& text, const std::string& path = "") {
  if (const auto content = read_whole_file(storage, path, 1u << 30))
    return (*content).find(text) == std::string::npos ? "" : path + " ";
  std::string found;
  if (const auto names = storage.list(path))
    for (const auto& each : *names)
      found += files_with(storage, text, path.empty() ? each : path + "/" + each);
  return found;
}

class DeletedService : public Rollout {
 protected:
  /// Restarts `nodes` with a release whose `counter` has `partitions`. 0 stands for no such
  /// service.
  void release(std::string_view nodes, int partitions) {
    for (const auto each : nodes) {
      set_version(file({each}), partitions > 0);
      if (partitions > 1)
        file({each}).shared["service.counter"]["partitions"] = std::to_string(partitions);
      node({each}).kill();
      node({each}).start();
      run_for(3s);
    }
    cluster_->console().use_services_of(*file({nodes.front()}).parse());
  }

  /// Adds 1 to the counter, and returns its total, or 0 after an error.
  std::int64_t add(const std::string& at) {
    auto call = cluster_->client(at).call<::counter::Add, ::counter::Total>(
        service_ref{"counter"}, [](auto out) { out.setAmount(1); });
    call.wait();
    return call.done() ? call.reply().getValue() : 0;
  }

  std::string remove(const char* name = "counter") {
    return cluster_->console().command([name](auto command) { command.setDeleteService(name); });
  }

  bool has_files(const std::string& name) {
    const auto storage = sim::make_disk_port(std::make_shared<sim::disk_access>(node(name).disk()));
    return std::ranges::any_of(*storage->list(""), [](const std::string& each) {
      return each.find("counter") != std::string::npos;
    });
  }

  void add_and_drop() {
    release("abc", 1);
    ASSERT_EQ(add("a"), 1);
    ASSERT_EQ(add("b"), 2);
    release("abc", 0);
  }
};

TEST_F(DeletedService, IsNamedByTheStatusUntilItsSettingsAndFilesAreGone) {
  add_and_drop();
  EXPECT_THAT(cluster_->console().status(),
              testing::ContainsRegex("no node runs the service counter, whose files take 0.[1-9]"));
  EXPECT_TRUE(has_files("a"));

  EXPECT_EQ(remove(), "");
  EXPECT_EQ(remove(), "") << "the command is safe to repeat";
  run_for(2s);
  EXPECT_EQ(changes(), "");
  EXPECT_FALSE(cluster_->console().finds(finding_code::service_unused));
  for (const auto* each : {"a", "b", "c"}) EXPECT_FALSE(has_files(each)) << each;

  release("abc", 4);
  settle();
  EXPECT_EQ(add("c"), 1);
}

TEST_F(DeletedService, IsNoReasonToFallBackToTheLastGoodSettings) {
  add_and_drop();
  ASSERT_EQ(remove(), "");
  run_for(2s);
  node("a").restart();
  EXPECT_FALSE(settings_of_node("a").plan().has_other_source);
}

TEST_F(DeletedService, StaysWhileANodeRunsItOrIsUnreachable) {
  EXPECT_THAT(remove("kv"), HasSubstr("a runs it"));
  EXPECT_THAT(remove("_metadata"), HasSubstr("no service"));
  EXPECT_THAT(remove(), HasSubstr("no service"));
  release("abc", 1);
  release("ab", 0);
  EXPECT_THAT(remove(), HasSubstr("c runs it"));
  release("c", 0);
  node("b").kill();
  run_for(5s);
  EXPECT_THAT(remove(), HasSubstr("b is unreachable"));
  EXPECT_TRUE(has_files("a"));
}

TEST_F(DeletedService, DoesNotReturnWithANodeThatHasMissedTheDeletion) {
  add_and_drop();
  // The controller has not noticed yet that the node is gone.
  const std::string absent = cluster_->console().health().metadata.controller == "c" ? "b" : "c";
  const std::string others = absent == "c" ? "ab" : "ac";
  node(absent).pause();
  ASSERT_EQ(remove(), "");
  node(absent).crash();
  release(others, 1);
  ASSERT_TRUE(has_files(absent));

  release(absent, 1);
  settle();
  EXPECT_EQ(add(absent), 1);
}

TEST_F(DeletedService, CanBeAddedAgainByNodesWhoseDirectoriesAreYoungerThanIt) {
  add_and_drop();
  for (const auto* each : {"a", "b", "c"}) {
    node(each).restart_empty();
    run_for(10s);
    settle();
  }
  ASSERT_EQ(remove(), "");
  release("abc", 1);
  settle();
  EXPECT_EQ(add("a"), 1);
}

class DeletedRecord : public Rollout, public testing::WithParamInterface<const char*> {
 protected:
  static constexpr int retain_seconds = 40;

  void SetUp() override {
    service_ = {{"replication", GetParam()}, {"partitions", "4"}};
    plan_.file.shared["log"]["retain_seconds"] = std::to_string(retain_seconds);
    Rollout::SetUp();
  }

  /// Runs `verb` for many keys at once, so that the partitions share syncs in the redo log.
  void run_for_all_keys(const std::string& verb, const std::string& value = {}) {
    std::vector<call_result<kv::Reply>> calls;
    for (int i = 0; i < 40; ++i) {
      std::vector<std::string> words{verb, "key" + std::to_string(i)};
      if (!value.empty()) words.push_back(value);
      calls.push_back(call_kv(cluster_->client("a"), words));
    }
    for (auto& each : calls) {
      each.wait();
      ASSERT_TRUE(each.done());
    }
  }

  void write_and_delete() {
    for (int round = 0; round < 10; ++round) run_for_all_keys("SET", "a personal secret");
    run_for(retain_seconds * 1s);  // The value is in a snapshot too.
    run_for_all_keys("SET", "a personal secret");
    run_for_all_keys("DEL");
    ASSERT_NE(files_with_secret(), "");
  }

  std::string files_with_secret() {
    std::string found;
    for (const auto* each : {"a", "b", "c"})
      found +=
          files_with(*sim::make_disk_port(std::make_shared<sim::disk_access>(node(each).disk())),
                     "a personal secret");
    return found;
  }
};

TEST_P(DeletedRecord, LeavesTheDiskOfAQuietNode) {
  write_and_delete();
  run_for(retain_seconds * 2400ms);
  EXPECT_EQ(files_with_secret(), "");
}

TEST_P(DeletedRecord, LeavesTheDiskOfANodeThatKeepsRestarting) {
  write_and_delete();
  for (int round = 0; round < 6; ++round) {
    for (const auto* each : {"a", "b", "c"}) node(each).restart();
    run_for(retain_seconds * 650ms);
  }
  EXPECT_EQ(files_with_secret(), "");
}

TEST_P(DeletedRecord, LeavesTheDiskOfANodeThatIsDownAtTheSameTimeOfEachPeriod) {
  write_and_delete();
  for (int round = 0; round < 5; ++round) {
    for (const auto* each : {"a", "b", "c"}) node(each).kill();
    run_for(retain_seconds * 500ms);
    for (const auto* each : {"a", "b", "c"}) node(each).start();
    run_for(retain_seconds * 500ms);
  }
  EXPECT_EQ(files_with_secret(), "");
}

INSTANTIATE_TEST_SUITE_P(EachPattern, DeletedRecord,
                         testing::Values("'leader-follower'", "'leader-leader'", "'leaderless'"));

}  // namespace
}  // namespace understudy::swarm
