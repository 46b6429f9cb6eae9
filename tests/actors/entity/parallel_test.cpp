// Tests entities that declare `parallel`, in the simulated cluster and with real threads.
#include <understudy/steps.hpp>
#include <understudy/testing.hpp>

#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/dispatcher.hpp"
#include "actors/entity/speculation.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/live/live_executor.hpp"
#include "runtime/live/posix/live_thread_clocks.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "tests/runtime/service/map_view.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>
#include <kj/debug.h>

#include <atomic>
#include <thread>

#include "tests/actors/entity/flows.capnp.h"

namespace parallel_wallets {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using flows::Due, flows::Forward, flows::Item, flows::Notes, flows::Page, flows::Rows, flows::Tick;

/// What the handlers of a payment do beside their usual work. Travels in Forward.delayMs.
enum twist : std::uint32_t { none, rejects, has_bug, is_large, receiver_rejects, receiver_hangs };

constexpr us::duration handler_time = 2ms;
void (*take_time)() = nullptr;
std::atomic<unsigned> handler_runs = 0;

/// Each payment adds a row, sends a message and sets a timer, which each add a row too.
struct wallet : us::entity<Notes> {
  using tables =
      us::list<us::table<Item, "paid">, us::table<Due, "received">, us::table<Tick, "ticks">>;
  using requests = us::list<Forward, Page>;
  using messages = us::list<Item, Tick>;
  static constexpr bool parallel = true;

  void on(Forward::Reader pay, Notes::Builder out) {
    work();
    edit().setCount(read().getCount() + 1);
    auto row = rows<Item>().append();
    row.setValue(read().getCount());
    send<Item>(us::ref<wallet>{pay.getTo()}).setValue(pay.getDelayMs());
    timer<Tick>(now_ms() / 1000 * 1000 + 1000, std::to_string(read().getCount()));
    log("paid");
    if (pay.getDelayMs() == rejects) throw us::rejected{"no money", "poor"};
    if (pay.getDelayMs() == has_bug) KJ_FAIL_REQUIRE("a planned bug");
    if (pay.getDelayMs() == is_large) out.initIds(80'000);
    out.setCount(read().getCount());
    out.setText(key());
  }
  void on(Item::Reader payment) {
    work();
    rows<Due>().append();
    if (payment.getValue() == receiver_rejects) throw us::rejected{"unwanted"};
    if (payment.getValue() == receiver_hangs) us::simulate_work(us::forever);
  }
  void on(Tick::Reader) {
    work();
    rows<Tick>().append();
    if (rows<Tick>().size() == read().getCount()) cancel_timers();  // Reads the timer's record.
  }
  /// Replies with the sizes of the tables.
  void on(Page::Reader, Rows::Builder out) const {
    std::uint64_t paid = 0;
    for (const auto& row : rows<Item>().after("", 1000))
      if (row.value.getValue() != ++paid) throw us::rejected{"the rows are out of order"};
    auto sizes = out.initItems(3);
    sizes[0].setValue(paid);
    sizes[1].setValue(rows<Due>().after("", 1000).size());
    sizes[2].setValue(rows<Tick>().after("", 1000).size());
  }

 private:
  static void work() {
    handler_runs.fetch_add(1, std::memory_order_relaxed);  // Orders nothing that would hide a race.
    take_time();
  }
};

/// The slow handler starts a flow, whose functions run on the event loop.
struct checkout : us::steps<checkout, Notes> {
  using requests = us::list<flows::Start>;
  static constexpr bool parallel = true;
  static auto plan() { return std::array{step{"count", &checkout::count}}; }

  void on(flows::Start::Reader) {
    ++handler_runs;
    take_time();
    start_steps();
  }
  void count() { edit().setCount(1); }
};

using table_sizes = std::array<std::uint64_t, 3>;
using payments = std::vector<us::call_result<Notes>>;

class ParallelHandlers : public testing::Test {
 protected:
  static constexpr unsigned key_count = 48;

  explicit ParallelHandlers(std::size_t nodes = 3, std::uint32_t partitions = 1)
      : cluster_{
            {.nodes = nodes,
             .timing = {.stall_timeout = 6s},
             .restart_delay = 2s,
             .partitions = partitions},
            [] { return us::service{"wallets"}.add<wallet>("wallet").add<checkout>("checkout"); }} {
    take_time = [] { us::simulate_work(handler_time); };
    EXPECT_TRUE(cluster_.wait_for_leader());
    cluster_.advance(1s);
  }

  /// Lets each wallet pay the next one, with one batch for each call of this function.
  payments pay_all(const std::function<twist(unsigned key)>& twist_of = {}) {
    payments started;
    for (unsigned key = 0; key < key_count; ++key)
      started.push_back(pay(key, twist_of ? twist_of(key) : none));
    return started;
  }
  us::call_result<Notes> pay(unsigned key, twist how = none) {
    return cluster_.client_at(entrance_).call<Forward>(ref_of(key), [&](auto request) {
      request.setTo(std::to_string((key + 1) % key_count));
      request.setDelayMs(how);
    });
  }
  /// Returns the sizes of the tables of all wallets together.
  table_sizes totals() {
    table_sizes sums{};
    for (unsigned key = 0; key < key_count; ++key) {
      const auto sizes = cluster_.client_at(entrance_).call<Page>(ref_of(key)).wait();
      EXPECT_TRUE(sizes.done()) << sizes.error_message();
      for (unsigned i = 0; const auto each : sizes.reply().getItems()) sums[i++] += each.getValue();
    }
    return sums;
  }
  /// Lets the leader measure all three handlers.
  void warm_up() {
    ASSERT_TRUE(pay(0).wait().done());
    cluster_.advance(2s);
    handler_runs = 0;
  }
  std::uint64_t parallel_commits() {
    return cluster_.world().coverage().count(us::coverage_point::speculation_committed);
  }
  static us::ref<wallet> ref_of(unsigned key) { return us::ref<wallet>{std::to_string(key)}; }

  us::simulated_cluster cluster_;
  std::string entrance_ = "b";
};

TEST_F(ParallelHandlers, RunOnceForCallsMessagesAndTimers) {
  warm_up();
  const auto start = cluster_.now();
  for (unsigned key = 0; const auto& each : pay_all())
    EXPECT_EQ(each.wait().reply().getText().cStr(), std::to_string(key++));
  EXPECT_LT(cluster_.now() - start, key_count * handler_time * 2 / 3);
  cluster_.advance(2s);
  EXPECT_EQ(handler_runs, 3 * key_count);
  EXPECT_GT(parallel_commits(), 3 * key_count * 5 / 6);
  EXPECT_EQ(totals(), (table_sizes{key_count + 1, key_count + 1, key_count + 1}));
}

TEST_F(ParallelHandlers, DoNotRunForRetriesAmongNewCalls) {
  const auto pay_with_key = [this](unsigned key) {
    const auto fill = [](auto request) { request.setTo("payee"); };
    return cluster_.client_at(entrance_).call<Forward>(ref_of(key), fill,
                                                       {.idempotency_key = 1 + key});
  };
  warm_up();
  for (unsigned key = 1; key < key_count; key += 2) ASSERT_TRUE(pay_with_key(key).wait().done());
  cluster_.advance(2s);
  handler_runs = 0;
  const auto commits_before = parallel_commits();

  payments started;
  for (unsigned key = 0; key < key_count; ++key) started.push_back(pay_with_key(key));
  for (const auto& each : started) EXPECT_TRUE(each.wait().done());
  cluster_.advance(2s);
  EXPECT_EQ(handler_runs, 3 * key_count / 2);
  EXPECT_GT(parallel_commits() - commits_before, key_count / 2);
}

TEST_F(ParallelHandlers, RunOnceIfTheyStartFlows) {
  const auto start = [this](unsigned key) {
    return cluster_.client_at(entrance_).call<flows::Start>(us::ref<checkout>{std::to_string(key)});
  };
  ASSERT_TRUE(start(key_count).wait().done());
  handler_runs = 0;
  for (unsigned key = 0; key < key_count; ++key) (void)start(key);
  cluster_.advance(2s);
  EXPECT_EQ(handler_runs, key_count);
  EXPECT_GT(parallel_commits(), key_count * 5 / 6);
}

TEST_F(ParallelHandlers, StayOnTheEventLoopIfTheyAreCheap) {
  take_time = [] { us::simulate_work(20us); };
  warm_up();
  pay_all();
  cluster_.advance(2s);
  EXPECT_EQ(handler_runs, 3 * key_count);
  EXPECT_EQ(parallel_commits(), 0u);
}

TEST_F(ParallelHandlers, KeepTheOrderOfOneEntity) {
  warm_up();
  payments started;
  for (unsigned i = 0; i < 60; ++i) started.push_back(pay(1 + i % 3));
  for (unsigned i = 0; i < 60; ++i) EXPECT_EQ(started[i].wait().reply().getCount(), 1 + i / 3);
  cluster_.advance(2s);
  EXPECT_EQ(handler_runs, 3 * 60u);
  EXPECT_EQ(totals(), (table_sizes{61, 61, 61}));
}

TEST_F(ParallelHandlers, LeaveTheEventLoopToOtherRequestsAfterASlice) {
  take_time = [] { us::simulate_work(20ms); };
  warm_up();
  pay_all();
  cluster_.advance(5ms);
  const auto start = cluster_.now();
  EXPECT_TRUE(cluster_.client_at("c").call<Page>(ref_of(0)).wait().done());
  EXPECT_LT(cluster_.now() - start, 6 * 20ms) << "a whole wave would take 160 ms";
}

TEST_F(ParallelHandlers, BlameAStallOnlyOnTheMessageThatHangs) {
  cluster_.allow_failure("has not returned");
  warm_up();
  pay_all([](unsigned key) { return key == 22 ? receiver_hangs : none; });
  cluster_.advance(4min);  // The second attempt follows the pause, and parks the key again.
  std::uint64_t starts = 0;
  for (const auto& name : cluster_.nodes()) starts += cluster_.node(name).start_count();
  EXPECT_EQ(starts, 3u + 2);
  EXPECT_EQ(cluster_.dead_letter_count(), 1u);
  const auto [paid, received, ticks] = totals();
  EXPECT_EQ(received, paid - 1);
  EXPECT_EQ(ticks, paid);
}

TEST_F(ParallelHandlers, RunAloneAfterAChangeOfWhatTheyHaveReadOrAfterACrash) {
  take_time = [] {};
  const auto& host = *cluster_.node("a").context()->entity_host;
  const auto& owner = *host.find_service("wallets");
  const auto* handler = owner.find("wallet")->find(capnp::typeId<Forward>());
  host.record_handler_time(handler->label, 1s);
  us::entities::node_environment environment{host, owner, 0};
  us::test::map_view records;
  records.time_ms = 1'700'000'000'000;
  capnp::MallocMessageBuilder body;
  body.initRoot<Forward>().setTo("c");
  const auto call_of = [&](const char* key) {
    return us::entities::make_invoke(
        {"wallet", key, handler->type(), body.getRoot<capnp::AnyPointer>().asReader()});
  };
  const auto count_after_call = [&](const char* key) {
    capnp::MallocMessageBuilder reply;
    us::entities::dispatcher{environment, records}.invoke(
        call_of(key)->getRoot<us::message::Invoke>(), reply);
    return reply.getRoot<Notes>().getCount();
  };
  const auto work_of_b = us::running_work::of_request(handler->label, "b", {});
  us::entities::speculation ahead{
      host, us::time_point::max(), [&] {
        ahead.add({*owner.find("wallet"), "b"},
                  {.call = call_of("b")->getRoot<us::message::Invoke>(), .handler = handler},
                  work_of_b);
      }};
  handler_runs = 0;
  EXPECT_EQ(count_after_call("a"), 1u);
  EXPECT_EQ(handler_runs, 2u);
  records.put(us::entities::stored_entity_key("wallet", "b"),
              us::entities::serialize<Notes>([](auto state) { state.setCount(7); }));
  EXPECT_EQ(count_after_call("b"), 8u);
  const auto now = host.node().ports.clock->now();
  const us::crash_record crash{
      .node = host.node().id, .handler = handler->label, .subject = work_of_b.subject, .at = now};
  host.node().crashes->add({&crash, 1}, now);
  handler_runs = 0;
  EXPECT_EQ(count_after_call("a"), 2u);
  EXPECT_EQ(handler_runs, 1u) << "another handler could get b blamed again, and so parked";
}

class ParallelHandlersOfEightPartitions : public ParallelHandlers {
 protected:
  ParallelHandlersOfEightPartitions() : ParallelHandlers(1, 8) { entrance_ = "a"; }
};

TEST_F(ParallelHandlersOfEightPartitions, FillTheThreadsAlthoughTheirCallsArriveInterleaved) {
  const auto start = [this](unsigned key) {
    return cluster_.client_at(entrance_).call<flows::Start>(us::ref<checkout>{std::to_string(key)});
  };
  constexpr unsigned call_count = 200;
  ASSERT_TRUE(start(call_count).wait().done());
  handler_runs = 0;
  std::vector<decltype(start(0))> started;
  for (unsigned key = 0; key < call_count; ++key) {
    started.push_back(start(key));
    cluster_.advance(handler_time /
                     10);  // Gives each call a batch of its own while the loop is free.
  }
  for (const auto& each : started) EXPECT_TRUE(each.wait().done());
  EXPECT_EQ(handler_runs, call_count);
  EXPECT_GT(parallel_commits(), call_count * 5 / 6);
}

/// Gives a simulated node the threads of a real one. ThreadSanitizer cannot check the threads of a
/// live node, because tests/tsan.supp must hide everything that the event loop has started.
class real_threads final : public us::executor, public us::clock {
 public:
  static void install(const us::node_context& node) {
    auto& ports = const_cast<us::ports&>(node.ports);
    const auto both = std::make_shared<real_threads>(ports);
    ports.executor = both;
    ports.clock = both;
    ports.threads = std::make_shared<us::live_thread_clocks>();
  }
  explicit real_threads(const us::ports& simulated)
      : disk_items_(simulated.executor), clock_(simulated.clock) {
    live_.set_threads(4);
  }

  static bool is_running() { return frozen_at_.has_value(); }
  unsigned threads() const override { return live_.threads(); }
  std::vector<us::duration> run_parallel(const us::parallel_work& items) override {
    frozen_at_ = clock_->now();  // The simulated clock is not thread-safe.
    live_.run_parallel(items);
    frozen_at_.reset();
    return std::vector(items.count, handler_time);
  }
  void run(us::lane lane, std::function<void()> item, caf::actor to, us::task on_done) override {
    disk_items_->run(lane, std::move(item), std::move(to), std::move(on_done));
  }

  us::time_point now() const override { return frozen_at_ ? *frozen_at_ : clock_->now(); }
  std::int64_t wall_ms() const override { return clock_->wall_ms(); }
  void after(us::duration delay, caf::actor receiver, us::task work) override {
    clock_->after(delay, std::move(receiver), std::move(work));
  }

 private:
  std::shared_ptr<us::executor> disk_items_;
  std::shared_ptr<us::clock> clock_;
  us::live_executor live_;
  static inline std::optional<us::time_point> frozen_at_;
};

std::thread::id loop_thread;
std::atomic<unsigned> runs_on_other_threads = 0;

TEST_F(ParallelHandlers, AddUpOnRealThreadsAcrossAChangeOfLeader) {
  loop_thread = std::this_thread::get_id();
  runs_on_other_threads = 0;
  take_time = [] {
    if (!real_threads::is_running()) return us::simulate_work(handler_time);
    runs_on_other_threads.fetch_add(std::this_thread::get_id() != loop_thread,
                                    std::memory_order_relaxed);
    us::test::pause_thread(1ms);  // Lets the handlers overlap, even on one core.
  };
  cluster_.allow_failure("a planned bug");
  for (const auto& name : cluster_.nodes()) real_threads::install(*cluster_.node(name).context());
  const auto first_leader = cluster_.leader();
  entrance_ = first_leader == "b" ? "c" : "b";
  constexpr unsigned rounds = 10;
  const auto twist_of = [](unsigned i) {
    const auto how = twist(i % 11);
    return how >= receiver_hangs || (how == is_large && i % 4 != 0) ? none : how;
  };
  payments started;
  for (unsigned round = 0; round < rounds; ++round) {
    for (const auto& each : pay_all([&](auto key) { return twist_of(round * key_count + key); }))
      started.push_back(each);
    cluster_.advance(4ms);
    if (round == rounds / 2) cluster_.node(first_leader).crash();
  }
  std::uint64_t paid = 0, unwanted = 0;
  for (unsigned i = 0; i < started.size(); ++i) {
    const auto result = started[i].wait();
    const auto how = twist_of(i);
    ASSERT_EQ(result.done(), how != rejects && how != has_bug) << i << result.error_message();
    // After the crash, a client cannot tell whether a rejected call has also run before.
    EXPECT_EQ(result.error_code(), how == rejects && !result.unknown() ? "poor" : "");
    paid += result.done();
    unwanted += how == receiver_rejects;
  }
  cluster_.advance(3s);
  EXPECT_NE(cluster_.leader(), first_leader);
  EXPECT_EQ(totals(), (table_sizes{paid, paid - unwanted, paid}));
  EXPECT_EQ(cluster_.dead_letter_count(), unwanted);
  EXPECT_GT(runs_on_other_threads, 0u);
  const auto measured = cluster_.node(cluster_.leader()).context()->ports.threads->read();
  ASSERT_FALSE(measured.empty());
  for (const auto& [name, time] : measured) EXPECT_TRUE(name.starts_with("parallel_")) << name;
}

}  // namespace
}  // namespace parallel_wallets
