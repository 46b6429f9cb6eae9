// A counter service whose handler takes 100 us of CPU. speedup.py runs the program.
#include <understudy/app.hpp>

#include <chrono>
#include <ctime>

#include "tests/support/record_counter.capnp.h"

namespace {

std::chrono::nanoseconds thread_cpu_time() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return std::chrono::seconds{now.tv_sec} + std::chrono::nanoseconds{now.tv_nsec};
}

understudy::service busy_counter() {
  using counter::Add;
  using counter::Total;
  understudy::service result{"counter"};
  result.on<Add, Total>([](Add::Reader add) { return add.getName(); },
                        [](understudy::record<Total>& total, Add::Reader add, Total::Builder) {
                          const auto end = thread_cpu_time() + std::chrono::microseconds{100};
                          while (thread_cpu_time() < end) {
                          }
                          total.edit().setValue(total.read().getValue() + add.getAmount());
                        });
  return result;
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv, busy_counter());
}
