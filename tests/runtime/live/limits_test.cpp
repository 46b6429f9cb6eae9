// Tests the limits of a live process: the cgroup's limits, the cores, the measurement of memory,
// the budget of file descriptors, and TCP keepalive.
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/cores.hpp"
#include "runtime/live/memory/cgroup.hpp"
#include "runtime/live/memory/live_memory_probe.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/storage/state/memory_state.hpp"
#include "runtime/storage/state/record_heap.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>
#include <sched.h>

#include <bit>
#include <cstring>
#include <fstream>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <thread>

namespace understudy {
namespace {

constexpr std::uint64_t mebibyte = 1u << 20;

struct CgroupLimit : testing::Test {
  void write(const std::string& path, const std::string& text) {
    std::filesystem::create_directories(std::filesystem::path{root / path}.parent_path());
    std::ofstream{root / path} << text << '\n';
  }
  void mount_v2(const std::string& own_group) {
    write("proc/self/cgroup", "0::" + own_group);
    write("proc/self/mountinfo", "30 2 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw");
  }
  std::optional<std::uint64_t> limit() const { return cgroup_memory_limit(root.path()); }

  test::temporary_directory root;
};

TEST_F(CgroupLimit, IsAbsentWithoutCgroupsOrLimits) {
  EXPECT_EQ(limit(), std::nullopt);
  mount_v2("/a");
  write("sys/fs/cgroup/a/memory.max", "max");
  EXPECT_EQ(limit(), std::nullopt);
}

// ClickHouse/ClickHouse#62788: in a cgroup namespace, the container's cgroup is the root.
TEST_F(CgroupLimit, IsFoundAtTheRootOfANamespace) {
  mount_v2("/");
  write("sys/fs/cgroup/memory.max", "5000");
  EXPECT_EQ(limit(), 5000u);
  mount_v2("/../outside");
  EXPECT_EQ(limit(), 5000u);
}

// openjdk/jdk#20646: only a parent has a limit. The root cgroup has no file memory.max.
TEST_F(CgroupLimit, IsTheSmallestLimitOfAllAncestors) {
  mount_v2("/pods.slice/pod:1/app");
  write("sys/fs/cgroup/pods.slice/memory.max", "9000");
  write("sys/fs/cgroup/pods.slice/pod:1/memory.max", "5000");
  write("sys/fs/cgroup/pods.slice/pod:1/app/memory.max", "max");
  write("sys/fs/cgroup/other.slice/memory.max", "10");
  EXPECT_EQ(limit(), 5000u);
  write("sys/fs/cgroup/pods.slice/pod:1/app/memory.high", "4000");
  EXPECT_EQ(limit(), 4000u);
}

// arangodb/arangodb#11682: Docker mounts the container's v1 cgroup in place of the root.
TEST_F(CgroupLimit, IsFoundInVersion1AtAnyMountPoint) {
  write("proc/self/cgroup", "5:cpu:/other\n4:hugetlb,memory:/docker/1/app\n0::/");
  write("proc/self/mountinfo",
        "31 2 0:27 / /cpu rw - cgroup cgroup rw,cpu\n"
        "32 2 0:28 /docker/1 /my\\040groups rw - cgroup cgroup rw,hugetlb,memory");
  write("my groups/memory.limit_in_bytes", "9223372036854771712");
  EXPECT_EQ(limit(), std::nullopt);
  write("my groups/app/memory.limit_in_bytes", "5000");
  EXPECT_EQ(limit(), 5000u);
  write("my groups/memory.stat", "cache 7\nhierarchical_memory_limit 3000");
  EXPECT_EQ(limit(), 3000u);
}

// nginx/unit#1042: a container with a quota of two cores sees all cores of its host.
TEST_F(CgroupLimit, OfTheCpuIsTheSmallestQuotaOfAllAncestors) {
  mount_v2("/pods/app");
  write("sys/fs/cgroup/pods/app/cpu.max", "max 100000");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), std::nullopt);
  write("sys/fs/cgroup/pods/cpu.max", "125000 50000");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), 2.5);
  write("sys/fs/cgroup/pods/app/cpu.max", "300000 100000");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), 2.5);
}

TEST_F(CgroupLimit, OfTheCpuIsFoundInVersion1) {
  write("proc/self/cgroup", "6:cpuset:/other\n5:cpu,cpuacct:/docker/1\n0::/");
  write("proc/self/mountinfo",
        "30 2 0:26 / /cpuset rw - cgroup cgroup rw,cpuset\n"
        "31 2 0:27 / /cpu rw - cgroup cgroup rw,cpu,cpuacct");
  write("cpu/docker/1/cpu.cfs_period_us", "100000");
  write("cpu/docker/1/cpu.cfs_quota_us", "-1");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), std::nullopt);
  write("cpu/docker/1/cpu.cfs_quota_us", "50000");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), 0.5);
}

TEST(AvailableCores, FollowTheAffinityMask) {
  std::thread{[] {
    cpu_set_t one{};
    CPU_SET(static_cast<unsigned>(::sched_getcpu()), &one);
    ASSERT_EQ(::sched_setaffinity(0, sizeof one, &one), 0);
    EXPECT_EQ(available_cores(), std::min(1.0, cgroup_cpu_limit().value_or(1)));
  }}.join();
}

TEST(DefaultHttpThreads, AreAQuarterOfTheCoresOfOneNode) {
  EXPECT_EQ(default_http_threads(0.5, 1), 1u);
  EXPECT_EQ(default_http_threads(7.9, 1), 1u);
  EXPECT_EQ(default_http_threads(8, 1), 2u);
  EXPECT_EQ(default_http_threads(256, 1), 4u);
  EXPECT_EQ(default_http_threads(16, 2), 2u);
  EXPECT_EQ(default_http_threads(16, 8), 1u);
}

TEST(NodeMemoryLimit, IsConfiguredOrAShareOfTheAvailableMemory) {
  EXPECT_EQ(node_memory_limit(0, 900, 3), 300u);
  EXPECT_EQ(node_memory_limit(500, 900, 3), 500u);
  EXPECT_EQ(node_memory_limit(1000, 900, 1), 900u);
}

TEST(MemoryRoom, EndsAtTheHeadroomOrWhenFragmentationTakesHalfOfIt) {
  const auto room = [](std::uint64_t resident, std::uint64_t used) {
    return rules::memory_room({256 * mebibyte, resident * mebibyte, used * mebibyte}) >> 20;
  };
  EXPECT_EQ(room(100, 100), 76);
  EXPECT_EQ(room(176, 176), 0);
  EXPECT_EQ(room(176, 150), 26);
  EXPECT_EQ(room(220, 50), -4);
}

// redis/redis#3670: the use stays high after keys were deleted.
TEST(LiveMemoryProbe, CountsDeletedRecordsAsFreeAlthoughTheirPagesStayResident) {
  const auto probe = make_live_memory_probe(512 * mebibyte, 1);
  const auto records = make_memory_state();
  const std::string value(1000, 'v');
  const auto change_every = [&](int step, change_kind kind) {
    for (int i = 0; i < 32 << 10; i += step) {
      const auto key = std::to_string(i);
      const state_change change{kind, key, value};
      records->apply({&change, 1}, {});
    }
    return probe->sample();
  };
  const auto empty = probe->sample();
  const auto full = change_every(1, change_kind::put);
  EXPECT_GT(full.records, empty.records + 30 * mebibyte);
  const auto half = change_every(2, change_kind::erased);
  EXPECT_LT(half.records + 15 * mebibyte, full.records);
  EXPECT_LT(half.used + 10 * mebibyte, half.resident);
}

TEST(RecordHeap, KeepsBlocksOfAllSizesApartAndAligned) {
  record_heap heap;
  const auto before = record_memory_bytes();
  std::vector<std::span<std::byte>> blocks;
  for (int round = 0; round < 2; ++round) {
    for (std::size_t boundary = 8; boundary <= 256u << 10; boundary += std::bit_floor(boundary) / 2)
      for (std::size_t i = 0; i < 30; ++i) {
        const auto bytes = boundary - 1 + i % 3;
        blocks.emplace_back(heap.allocate(bytes), bytes);
        std::memset(blocks.back().data(), static_cast<int>(blocks.size()), bytes);
      }
    for (; !blocks.empty(); blocks.pop_back()) {
      const auto block = blocks.back();
      ASSERT_EQ(reinterpret_cast<std::uintptr_t>(block.data()) % 8, 0u);
      ASSERT_EQ(block.front(), static_cast<std::byte>(blocks.size())) << block.size();
      ASSERT_EQ(block.back(), block.front()) << block.size();
      record_heap::deallocate(block.data(), block.size());
    }
  }
  EXPECT_EQ(record_memory_bytes(), before);
}

#ifndef __SANITIZE_ADDRESS__
TEST(RecordHeap, ReusesTheBlocksThatAnotherThreadHasAllocated) {
  record_heap heap;
  std::vector<std::byte*> blocks;
  std::thread{[&] {
    while (blocks.size() < 1000) blocks.push_back(heap.allocate(1000));
  }}.join();
  record_heap::deallocate(blocks[500], 1000);
  EXPECT_EQ(heap.allocate(1000), blocks[500]);
  for (auto* block : blocks) record_heap::deallocate(block, 1000);
}
#endif

TEST(DescriptorBudget, NeverPromisesMoreThanTheLimit) {
  for (const std::size_t limit : {256u, 1024u, 4096u, 20'000u, 1u << 20})
    for (const descriptor_demand demand :
         {descriptor_demand{1, 3, 1, 0, 1, false}, descriptor_demand{3, 3, 16, 16, 2, true},
          descriptor_demand{1, 5, 128, 0, 0, true}}) {
      auto budget = plan_descriptors(limit, demand);
      if (!budget) continue;
      const auto per_node = budget->unauthenticated_links + budget->http_handshakes +
                            budget->http_connections +
                            budget->frontend_connections * demand.frontends +
                            budget->rocks_files * demand.rocks_partitions + 4 * demand.partitions;
      EXPECT_LT(demand.process_nodes * (per_node + 64), limit);
      EXPECT_GE(budget->http_connections, 16u);
    }
}

TEST(DescriptorBudget, NamesTheLimitThatSuffices) {
  const descriptor_demand demand{.cluster_nodes = 3, .partitions = 256};
  const auto refused = plan_descriptors(1024, demand);
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().text,
              testing::HasSubstr("is 1024, but 256 partitions need at least 1583"));
  EXPECT_FALSE(plan_descriptors(1582, demand));
  EXPECT_TRUE(plan_descriptors(1583, demand));
}

// redis/redis#618: the connections of a vanished machine stay open for hours.
TEST(Listener, AcceptsConnectionsWithKeepalive) {
  auto bound = listen_on_all({"127.0.0.1", 0}, "test");
  ASSERT_TRUE(bound);
  const auto* listener = &bound->front();
  const sockaddr_in address{AF_INET, htons(bound_port(*listener)), {htonl(INADDR_LOOPBACK)}, {}};
  const owned_socket client{::socket(AF_INET, SOCK_STREAM, 0)};
  ASSERT_EQ(::connect(client.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address),
            0);
  pollfd pending{listener->get(), POLLIN, 0};
  ASSERT_EQ(::poll(&pending, 1, 10'000), 1);
  const owned_socket accepted{::accept(listener->get(), nullptr, nullptr)};
  const auto option = [&](int level, int name) {
    int value = 0;
    socklen_t size = sizeof value;
    (void)::getsockopt(accepted.get(), level, name, &value, &size);
    return value;
  };
  EXPECT_EQ(option(SOL_SOCKET, SO_KEEPALIVE), 1);
  EXPECT_EQ(option(IPPROTO_TCP, TCP_KEEPIDLE), 120);
}

}  // namespace
}  // namespace understudy
