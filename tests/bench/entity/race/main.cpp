// The program that speed.py measures. `race embed CONFIG NODE SECONDS` embeds a node. For each line
// of input, it keeps 800 calls in flight for SECONDS, and prints their rate.
#include <understudy/embedded.hpp>
#include <understudy/entity.hpp>

#include <atomic>
#include <iostream>
#include <ranges>
#include <thread>

#include "race.capnp.h"

namespace {

namespace us = understudy;

struct runner;

struct judge : us::entity<Race> {
  using requests = us::list<Start>;
  using messages = us::list<Baton>;

  void on(Start::Reader start, us::responder<Total> client);
  void on(Baton::Reader) {
    edit().setRunning(read().getRunning() - 1);
    if (read().getRunning() == 0) reply<Total>(read().getRequest());
  }
};

struct runner : us::entity<Total> {
  using requests = us::list<Add, Pay>;
  using messages = us::list<Credit, Baton>;

  void on(Add::Reader add, Total::Builder total) { total.setValue(change(add.getAmount())); }
  void on(Pay::Reader pay, Total::Builder total) {
    send<Credit>(us::ref<runner>{'r' + std::string{key()}}).setAmount(pay.getAmount());
    total.setValue(change(-pay.getAmount()));
  }
  void on(Credit::Reader credit) { change(credit.getAmount()); }
  void on(Baton::Reader baton) {
    change(1);
    if (baton.getHops() == 0) return void(send<Baton>(us::ref<judge>{"judge"}));
    const auto seed = baton.getSeed() * 1664525 + 1013904223;
    auto next = send<Baton>(us::ref<runner>{std::to_string((seed >> 8) % 10'000)});
    next.setHops(baton.getHops() - 1);
    next.setSeed(seed);
  }

  std::int64_t change(std::int64_t amount) {
    edit().setValue(read().getValue() + amount);
    return read().getValue();
  }
};

void judge::on(Start::Reader start, us::responder<Total> client) {
  edit().setRunning(start.getChains());
  edit().setRequest(client.id());
  for (unsigned i = 0; i < start.getChains(); ++i) {
    auto first = send<Baton>(us::ref<runner>{std::to_string(i)});
    first.setHops(start.getHops() - 2);  // This message and the last one are hops too.
    first.setSeed(i);
  }
}

us::service race_service() {
  return us::service{"race"}.add<runner>("runner").add<judge>("judge");
}

class call_load {
 public:
  explicit call_load(us::caller& node) : node_(node) {}

  /// Returns the number of successful calls per second.
  double run(std::chrono::duration<double> length) {
    for (running_ = 800; auto i : std::views::iota(0, 800)) call(i * 125);
    std::this_thread::sleep_for(length);
    const auto rate = static_cast<double>(done_) / length.count();
    is_over_ = true;
    while (running_ > 0) std::this_thread::yield();
    return rate;
  }

 private:
  void call(int key) {
    node_.call<Add>(us::ref<runner>{std::to_string(key)}, [](auto add) { add.setAmount(1); })
        .then([this, key](const auto& result) {
          done_ += result.done();
          is_over_ ? void(--running_) : call((key + 1) % 100'000);
        });
  }

  us::caller& node_;
  std::atomic<long> done_ = 0, running_ = 0;
  std::atomic<bool> is_over_ = false;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5 || argv[1] != std::string{"embed"}) return us::main(argc, argv, race_service);
  us::embedded_node node{race_service, {.config_file = argv[2], .name = argv[3]}};
  for (std::string line; std::getline(std::cin, line);)
    std::cout << call_load{node}.run(std::chrono::duration<double>{std::stod(argv[4])})
              << std::endl;
}
