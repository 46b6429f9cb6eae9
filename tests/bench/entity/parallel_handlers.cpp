// A counter whose handler computes for `amount` microseconds, with and without `parallel`.
#include <understudy/app.hpp>
#include <understudy/entity.hpp>

#include <ctime>

#include "apps/samples/counter/counter.capnp.h"

namespace {

/// Unlike the wall clock, the CPU time stands still while the thread waits for a core.
std::int64_t cpu_time_us() {
  timespec used{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return used.tv_sec * 1'000'000 + used.tv_nsec / 1000;
}

struct serial_counter : understudy::entity<Total> {
  using requests = understudy::list<Add>;

  void on(Add::Reader add, Total::Builder reply) {
    if (add.getAmount() > 0)
      for (const auto end = cpu_time_us() + add.getAmount(); cpu_time_us() < end;) continue;
    edit().setValue(read().getValue() + 1);
    reply.setValue(read().getValue());
  }
};

struct parallel_counter : serial_counter {
  static constexpr bool parallel = true;
};

understudy::app counters_app() {
  return {.name = "counters",
          .services = {understudy::service{"serial"}.add<serial_counter>("counter"),
                       understudy::service{"parallel"}.add<parallel_counter>("counter")}};
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv, counters_app);
}
