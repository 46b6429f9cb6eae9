// Tests that the threads which serve clients return their free memory at the node's memory limit,
// although no client wakes them.
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/live/net/http/local_http_server.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/support/test_authority.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <mutex>
#include <set>
#include <thread>

namespace understudy {
namespace {

struct steady_time final : clock {
  time_point now() const override { return std::chrono::steady_clock::now(); }
  std::int64_t wall_ms() const override { return 0; }
  void after(duration, caf::actor, task) override {}
};

/// Reports a node at its limit, and counts the threads that release their free memory.
class full_memory final : public memory_probe {
 public:
  memory_sample sample() override { return {256u << 20, 200u << 20, 200u << 20}; }
  void release_free_memory() override {
    const std::lock_guard lock{mutex_};
    threads_.insert(std::this_thread::get_id());
  }
  std::size_t trimmed_threads() {
    const std::lock_guard lock{mutex_};
    return threads_.size();
  }

 private:
  std::mutex mutex_;
  std::set<std::thread::id> threads_;
};

struct MemoryTrim : testing::Test {
  MemoryTrim() {
    node->ports.clock = std::make_shared<steady_time>();
    node->memory = std::make_shared<memory_limit>("a", probe);
    (void)node->memory->poll();
  }
  static void ignore(const http_request&, const http_reply&) {}

  const std::shared_ptr<full_memory> probe = std::make_shared<full_memory>();
  const std::shared_ptr<node_context> node = std::make_shared<node_context>();
};

TEST_F(MemoryTrim, ReachesTheSocketThreadsTheWorkerAndTheTlsThread) {
  const test::test_authority authority;
  node->access.certificates =
      test::value_or_throw(certificate_store::open(authority.issue_node("a"), "a.node.test"));
  const auto server = test::value_or_throw(http_server::bind({"127.0.0.1", 0}));
  constexpr unsigned socket_threads = 3;
  server->serve(ignore, {}, node, socket_threads);
  EXPECT_TRUE(test::eventually([&] { return probe->trimmed_threads() == socket_threads + 2; }));
}

TEST_F(MemoryTrim, ReachesBothThreadsOfAnEmbeddedServer) {
  const local_http_server server{ignore, node};
  EXPECT_TRUE(test::eventually([&] { return probe->trimmed_threads() == 2; }));
}

}  // namespace
}  // namespace understudy
