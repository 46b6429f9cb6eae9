#pragma once
/// Test fixture for a cluster of three real kv processes with disk fault injection, and helpers to
/// inspect and corrupt the nodes' files.

#include "tests/support/failing_disk.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/recorded_writes.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <vector>

namespace understudy::test {

class disk_cluster : public testing::Test {
 protected:
  static constexpr auto in_rocksdb = "state = \"rocksdb\"\n";
  /// Configuration that triggers log compaction after a few hundred writes.
  static constexpr auto small_logs =
      "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 65536\nretain_bytes = 0\n";
  /// Configuration that makes an uncommitted write time out quickly, with an unknown outcome.
  static constexpr auto short_timeout = "[timing]\nrequest_timeout_ms = 1500\n";

  explicit disk_cluster(const std::string& extra = short_timeout, const std::string& service = "",
                        std::size_t value_bytes = 200)
      : cluster_({"a", "b", "c"}, extra, service), writes_(cluster_, value_bytes) {
    for (const auto& node : cluster_.nodes()) disks_.emplace(node, failing_disk{cluster_, node});
  }

  process_cluster cluster_;
  recorded_writes writes_;

  const failing_disk& disk(const std::string& node) const { return disks_.at(node); }

  /// Waits for a leader and returns the leader's name. Fails the test on timeout.
  std::string leader() {
    auto found = cluster_.wait_for_leader();
    if (found.empty()) ADD_FAILURE() << "no leader" << cluster_.output("a") << cluster_.output("b");
    return found;
  }
  std::vector<std::string> nodes_except(const std::string& node) const {
    auto others = cluster_.nodes();
    std::erase(others, node);
    return others;
  }
  /// Starts the cluster, waits for `writes` acknowledged writes, and kills one follower. Returns
  /// the follower's name.
  std::string kill_a_follower_after(std::size_t writes) {
    cluster_.start_all();
    const auto leader_node = leader();
    const auto victim = nodes_except(leader_node)[0];
    EXPECT_TRUE(writes_.write_until_acknowledged(leader_node, writes));
    cluster_.kill_hard(victim);
    return victim;
  }
  void kill_all() {
    for (const auto& node : cluster_.nodes())
      if (cluster_.running(node)) cluster_.kill_hard(node);
  }
  /// Returns true if the output of `node` contains `text`.
  bool has_logged(const std::string& node, const std::string& text) const {
    return cluster_.output(node).find(text) != std::string::npos;
  }
  /// Waits until the output of `node` contains `text`. Returns false on timeout.
  bool wait_for_log(const std::string& node, const std::string& text) const {
    return eventually([&] { return has_logged(node, text); });
  }
  /// Waits until at least `times` faults have been injected into the file system calls of `node`.
  /// Returns false on timeout.
  bool wait_for_faults(const std::string& node, std::size_t times) const {
    return eventually([&] { return disk(node).hits() >= times; });
  }
  /// Expects the replica on `node` to fail permanently and to log the I/O error. Then restarts the
  /// node with a healthy disk.
  void expect_failed_and_restart(const std::string& node) {
    EXPECT_TRUE(wait_for_log(node, "cannot use its change log of kv")) << cluster_.output(node);
    EXPECT_TRUE(has_logged(node, ".log: Input/output error")) << cluster_.output(node);
    cluster_.kill_hard(node);
    disk(node).heal();
    cluster_.start(node);
  }
  /// Transfers leadership to `node`, so that subsequent reads check the data of that node.
  void make_leader(const std::string& node) {
    EXPECT_TRUE(eventually([&] {
      (void)cluster_.command(node, "lead --node " + node);
      return cluster_.wait_for_leader(std::chrono::seconds{1}) == node;
    })) << node
        << " does not lead: " << cluster_.output(node);
  }

  std::string directory_of(const std::string& node, const std::string& name) const {
    return cluster_.directory() + "/" + node + "/kv/" + name;
  }
  /// Returns the sorted paths of the files under the node's `folder` whose names end with `ending`.
  std::vector<std::string> files(const std::string& node, const std::string& folder,
                                 const std::string& ending) const {
    std::vector<std::string> found;
    for (const auto& file :
         std::filesystem::recursive_directory_iterator{directory_of(node, folder)})
      if (file.path().string().ends_with(ending)) found.push_back(file.path().string());
    std::ranges::sort(found);
    return found;
  }
  static void flip_bit(const std::string& path, std::streamoff offset) {
    std::fstream file{path, std::ios::in | std::ios::out | std::ios::binary};
    file.seekg(offset);
    const auto byte = static_cast<char>(file.get() ^ 4);
    file.seekp(offset);
    file.put(byte);
    ASSERT_TRUE(file.flush()) << path;
  }
  static void flip_bits(const std::vector<std::string>& paths, std::streamoff offset) {
    ASSERT_FALSE(paths.empty());
    for (const auto& each : paths) flip_bit(each, offset);
  }
  /// Returns the size of a file without trailing zero bytes.
  static std::size_t used_bytes(const std::string& path) {
    std::ifstream in{path, std::ios::binary};
    const std::string bytes{std::istreambuf_iterator<char>{in}, {}};
    return bytes.find_last_not_of('\0') + 1;
  }

 private:
  std::map<std::string, failing_disk> disks_;
};

}  // namespace understudy::test
