// A program with two services: the entities of flows.hpp, for orders_test.py and the benchmarks,
// and the next version of apps/samples/orders, which has one more step. UNDERSTUDY_TEST_SERVICE
// selects one.
#include "apps/samples/orders/orders.hpp"
#include "tests/actors/entity/flows.hpp"

#include <condition_variable>
#include <cstdlib>
#include <filesystem>
#include <mutex>

namespace {

namespace us = understudy;

/// Prints when it starts, and when it is asked to stop. Also changes the working directory, and
/// lets a child process print the signals that it has inherited.
struct patient : us::effect {
  using messages = us::list<flows::Work>;
  static constexpr bool in_order = false;

  void on(flows::Work::Reader) {
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::filesystem::create_directory("elsewhere");
    std::filesystem::current_path("elsewhere");
    if (std::system("exec grep -E 'SigBlk|SigIgn' /proc/self/status") != 0) return;
    std::puts("the attempt has started");
    std::fflush(stdout);
    std::condition_variable_any{}.wait(lock, stop_token(), [] { return false; });
    std::puts("the attempt was asked to stop");
    std::fflush(stdout);
  }
};

struct impatient : us::entity<flows::Notes> {
  using requests = us::list<flows::Start, flows::Stop>;

  void on(flows::Start::Reader) { send<flows::Work>(us::ref<patient>{}); }
  void on(flows::Stop::Reader) { cancel<flows::Work>(); }
};

/// Answers each Item with as many Items as its value says: 1 is an endless chain, and 2 runs away.
struct breeder : us::entity<flows::Notes> {
  using requests = us::list<flows::Item>;

  void on(flows::Item::Reader item) {
    for (unsigned i = 0; i < item.getValue(); ++i) {
      auto child = send<flows::Item>(us::ref<breeder>{std::to_string(i)});
      child.setValue(item.getValue());
      child.initPadding(600);
    }
  }
};

/// Stores a count until a Reset. Each `Number` gives another entity type.
template <int Number>
struct container : us::entity<flows::Notes> {
  using requests = us::list<flows::Item, flows::Reset>;

  void on(flows::Item::Reader) { edit().setCount(1); }
  void on(flows::Reset::Reader) { erase(); }
};

/// A child flow that waits in its final step until a Release.
struct courier : us::steps<courier, flows::Notes> {
  using requests = us::list<flows::Ask, flows::Release>;
  static auto plan() { return std::array{step{"deliver", &courier::deliver}.as_final()}; }

  void on(flows::Ask::Reader, us::responder<flows::Notes> parent) {
    edit().setText(parent.id());
    start_steps();
  }
  void deliver() { wait(); }
  void on(flows::Release::Reader) { next(); }
  void finished(const us::ending&) { reply<flows::Notes>(read().getText()); }
};

/// Awaits the courier with the same key, under a timeout.
struct parcel : us::steps<parcel, flows::Notes> {
  using requests = us::list<flows::Start>;
  using messages = us::list<flows::Tick, us::answer<flows::Ask>>;
  static auto plan() { return std::array{step{"ship", &parcel::ship}}; }

  void on(flows::Start::Reader) { start_steps(); }
  void ship() {
    send<flows::Ask>(us::ref<courier>{key()});
    timer<flows::Tick>(std::chrono::hours{1});
  }
  void on(us::answer<flows::Ask> asked) {
    if (asked.done()) next();
  }
  void on(flows::Tick::Reader) { fail("too late"); }
};

/// Inserts the step "screen" before the approval. The step and its undo log a line.
us::app upgraded_orders() {
  const auto logs = [](const char* text) {
    return [text](us::detail::invocation& run) { run.actions->log(text); };
  };
  auto program = order_shop::orders();
  auto& steps = us::detail::service_access::receivers(program.services.front()).front().steps;
  steps.insert(steps.begin() + 1, {"screen", "screen", logs("screened"), logs("screening undone")});
  return program;
}

us::app selected_program() {
  const auto* name = std::getenv("UNDERSTUDY_TEST_SERVICE");
  if (name != nullptr && name == std::string_view{"orders"}) return upgraded_orders();
  auto service = flows::flows_service().add<impatient>("impatient").add<patient>("patient");
  service.add<parcel>("parcel").add<courier>("courier");
  const std::string suffix = std::getenv("UNDERSTUDY_TEST_RENAMES") != nullptr ? "2" : "";
  service.add<container<1>>("box" + suffix).add<container<2>>("drawer" + suffix);
  if (std::getenv("UNDERSTUDY_TEST_NO_BREEDER") == nullptr) service.add<breeder>("breeder");
  return {.name = service.name(), .services = {service}};
}

}  // namespace

int main(int argc, char** argv) {
  return us::main(argc, argv, selected_program);
}
